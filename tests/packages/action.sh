#!/bin/bash
# tests/packages/action.sh DIST: runs the installation steps of action.yml against a release on loopback.
# A stand-in for cargo counts the builds; cargo-install.sh tests real ones.
set -euo pipefail
dist=$(cd "$1" && pwd)
# shellcheck source=tests/packages/common.sh
. "$(dirname "$0")/common.sh"
cd "$work"
releases=site/owner/rmq-lite/releases/download
mkdir -p $releases tools checkout/{crates,src,ui,proto,tools,examples,docs}
ln -s "$dist" $releases/v1.0.0
tamper "$dist" "rmq-lite-$("$root/packaging/host-target.sh").tar.gz" $releases/v1.0.1
serve "$work/site"
cp -R "$root"/{.cargo,packaging,Cargo.toml,Cargo.lock,build.rs} checkout
cp "$root/docs/doctor.md" checkout/docs
cat > tools/cargo <<'END'
#!/bin/bash
echo "$*" >> "$RUNNER_TEMP/builds"
mkdir -p "${*: -1}/bin" && cp "$RMQ_LITE_BIN" "${*: -1}/bin/rmq-lite"
END
chmod +x tools/cargo
export PATH=$work/tools:$PATH RUNNER_TEMP=$work/job RUNNER_OS=Linux RUNNER_ARCH=X64 GITHUB_SERVER_URL=$url
export GITHUB_PATH=$work/job/path GITHUB_OUTPUT=$work/job/outputs ACTION_REPOSITORY=owner/rmq-lite DOWNLOAD_URL=
action=checkout/packaging/action.sh

# download <ref> <status> <text>: the first step of a new job
download() {
    rm -rf job && mkdir job && touch "$GITHUB_PATH" "$GITHUB_OUTPUT"
    expect "$2" "$3" env ACTION_REF="$1" $action download
}
output() { sed -n "s/^$1=//p" "$GITHUB_OUTPUT"; }
check_installed() { expect 0 rmq-lite "$(tail -n 1 "$GITHUB_PATH")/rmq-lite" --version; }

download v1.0.0 0 Installed
check_installed
[ ! -s "$GITHUB_OUTPUT" ] || fail "a downloaded binary must skip the build"
DOWNLOAD_URL=$url/redirect/${releases#site/}/v1.0.0 download main 0 Installed
check_installed

download v1.0.1 1 'wrong checksum'
[[ ! -s $GITHUB_OUTPUT && ! -s $GITHUB_PATH && ! -e job/rmq-lite-install ]] || fail "a tampered release must stop the job"

download v2.0.0 0 'No release binary'
key=$(output cache-key)
[ -n "$key" ]
$action build
check_installed
[ "$(cat job/builds)" = "install --locked --quiet --path . --root $(output cache-path)" ]
mv "$(output cache-path)" cache

requests=$(wc -l < requests.log)
download main 0 'No release binary'
[ "$(wc -l < requests.log)" = "$requests" ] || fail "a branch must not use a release's binary"
[ "$(output cache-key)" = "$key" ]
mv cache "$(output cache-path)"
$action build
check_installed
[ ! -e job/builds ] || fail "a restored cache must skip the build"

rm "$(output cache-path)/bin/rmq-lite"
mkdir "$(output cache-path)/bin/rmq-lite"
$action build
[ -e job/builds ] || fail "a directory must not count as a restored binary"

for file in src/main.rs .cargo/config.toml; do
    echo >> "checkout/$file"
    download main 0 'No release binary'
    [ "$(output cache-key)" != "$key" ] || fail "a change of $file must change the cache key"
    key=$(output cache-key)
done
echo "action: ok"
