#!/bin/bash
# packaging/build.sh TARGET...
# Builds rmq-lite for each Rust target and prints one path per binary on stdout. All other output goes to stderr.
#   DIST_PROFILE      the cargo profile (default: dist)
#   DIST_PGO          1 or 0: whether a Linux target that this machine links and runs itself is built twice, first to record a
#                     profile of train.sh and then with that profile (default: for the cargo profile dist, where possible).
#   CARGO_TARGET_DIR  the build directory (default: target/ of the checkout)
# Targets that this machine's C compiler cannot link are built with cargo-zigbuild, from PATH or else installed from PyPI.
set -euo pipefail
[ $# -gt 0 ] || { echo "usage: packaging/build.sh TARGET..." >&2; exit 2; }
exec 3>&1 >&2

root=$(cd "$(dirname "$0")/.." && pwd)
mkdir -p "${CARGO_TARGET_DIR:-$root/target}"
target_dir=$(cd "${CARGO_TARGET_DIR:-$root/target}" && pwd)
cd "$root"
read -r -a cargo <<< "${CARGO:-cargo}"
host=$(rustc -vV | sed -n 's/^host: //p')
profile=${DIST_PROFILE:-dist}
case $profile in
dev | test) profile_dir=debug ;;
bench) profile_dir=release ;;
*) profile_dir=$profile ;;
esac
pgo=${DIST_PGO:-$([ "$profile" = dist ] && echo 1 || echo 0)}
[[ $pgo == [01] ]] || { echo "DIST_PGO is '$pgo'; it must be 0 or 1"; exit 2; }
profdata=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata

need_zigbuild() {
    ! command -v cargo-zigbuild > /dev/null || return 0
    local tools=$root/target/zigbuild
    [ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
    "$tools/bin/pip" install -q --disable-pip-version-check cargo-zigbuild==0.25.1 ziglang==0.17.1
    PATH=$tools/bin:$PATH
}

# compile DIRECTORY [RUSTC_FLAG]: builds $target with the command in $build
compile() {
    local command=("${build[@]}" --locked --bin rmq-lite --profile "$profile" --target "$target" --target-dir "$1")
    [ $# = 1 ] || command=(packaging/with-rustc-flag.sh "$2" "${command[@]}")
    "${command[@]}" 3>&-
}

can_record_profile() {
    local needed="curl, rustup's component llvm-tools, and a C compiler for the target such as musl-gcc"
    [[ $pgo = 1 && $target == *-linux-* && ${target%-*} = "${host%-*}" ]] || return 1
    [ -x "$profdata" ] || rustup component add llvm-tools || true
    if [[ -x $profdata && ${build[*]} != *zigbuild ]] && command -v curl > /dev/null; then return 0; fi
    [ -z "${DIST_PGO:-}" ] || { echo "DIST_PGO=1 needs $needed"; exit 1; }
    echo "building without profile-guided optimization, which needs $needed"
    return 1
}

# record_profile FILE: keeps the file while it is up to date, because a new one has every crate compiled again
record_profile() {
    local recorder=$target_dir/pgo/$target/$profile_dir/rmq-lite client=$target_dir/pgo/$host/release/examples/grpc raw=$1.raw
    "${cargo[@]}" build --locked --release --package rmq-lite-bench-tools --example grpc --target "$host" --target-dir "$target_dir/pgo" 3>&-
    compile "$target_dir/pgo" -Cprofile-generate
    [[ $recorder -nt $1 || $client -nt $1 || packaging/train.sh -nt $1 ]] || return 0
    rm -rf "$raw"
    echo "recording a profile"
    LLVM_PROFILE_FILE=$raw/%m.profraw TRAIN_MESSAGES='' packaging/train.sh "$recorder" "$client" 3>&-
    "$profdata" merge --output "$raw/merged" "$raw"/*.profraw
    mv "$raw/merged" "$1"
    rm -r "$raw"
}

for target; do
    libraries=$(rustc --print target-libdir --target "$target")
    [ -d "$libraries" ] || rustup target add "$target"
    if [ "$target" = "$host" ] || [[ $host == *-apple-darwin && $target == *-apple-darwin ]]; then
        build=("${cargo[@]}" build)
    elif [ "$target" = "${host%-gnu}-musl" ] && command -v musl-gcc > /dev/null; then
        # The same command as `make build BUILD_TARGET=…`, so that the two share compiled crates.
        build=(env TARGET_CC=musl-gcc "${cargo[@]}" build)
    else
        need_zigbuild
        build=("${cargo[@]}" zigbuild)
    fi
    if can_record_profile; then
        recorded=$target_dir/pgo/$target/$profile_dir.profdata
        record_profile "$recorded"
        compile "$target_dir" "-Cprofile-use=$recorded"
    else
        compile "$target_dir"
    fi
    binary=$target_dir/$target/$profile_dir/rmq-lite
    [[ $target != *-windows-* ]] || binary=$binary.exe
    [ -f "$binary" ] || { echo "cargo succeeded, but '$binary' does not exist"; exit 1; }
    printf '%s\n' "$binary" >&3
done
