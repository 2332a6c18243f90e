#!/bin/bash
# The installation steps of action.yml. Both put rmq-lite below $RUNNER_TEMP and add it to the PATH of later steps.
#   action.sh download  installs the release binary from DOWNLOAD_URL, or from the release that ACTION_REF names. Without one,
#                       it sets the outputs `cache-key` and `cache-path`. A wrong checksum fails the step.
#   action.sh build     compiles the action's source, unless the cache has restored the binary.
set -euo pipefail
cd "$(dirname "$0")/.."
prefix=$RUNNER_TEMP/rmq-lite-install

sha256() { if command -v sha256sum > /dev/null; then sha256sum; else shasum -a 256; fi; }

source_hash() {
    local file sources=(.cargo Cargo.toml Cargo.lock build.rs crates src ui proto tools examples docs/doctor.md)
    find "${sources[@]}" -type f | LC_ALL=C sort | while IFS= read -r file; do
        printf '%s\n' "$file"
        cat "$file"
    done | sha256 | cut -c 1-32
}

download() {
    local url=${DOWNLOAD_URL:-} status=3
    # Only a release tag has binaries that match the action's source; a branch or a commit is compiled.
    if [[ -z $url && ${ACTION_REF:-} =~ ^v[0-9]+\.[0-9]+\.[0-9]+ ]]; then
        url=$GITHUB_SERVER_URL/$ACTION_REPOSITORY/releases/download/$ACTION_REF
    fi
    if [ -n "$url" ]; then
        status=0
        sh packaging/install.sh --from "$url" --prefix "$prefix" || status=$?
    fi
    case $status in
    0) echo "$prefix/bin" >> "$GITHUB_PATH" ;;
    3)
        echo "No release binary is available for '${ACTION_REF:-this checkout}'; using a cached build or compiling one."
        local hash
        hash=$(source_hash)
        # The image is part of the key because the binary needs the C library it was linked against.
        echo "cache-key=rmq-lite-${ImageOS:-$RUNNER_OS}-$RUNNER_ARCH-$hash" >> "$GITHUB_OUTPUT"
        echo "cache-path=$prefix" >> "$GITHUB_OUTPUT"
        # An earlier use of the action in this job may have installed another version.
        rm -rf "$prefix" ;;
    *) exit "$status" ;;
    esac
}

is_executable() { [ -f "$1" ] && [ -x "$1" ]; }

build() {
    if ! is_executable "$prefix/bin/rmq-lite" && ! is_executable "$prefix/bin/rmq-lite.exe"; then
        command -v cargo > /dev/null || { echo "cargo is missing: install Rust, or use the action at a release tag" >&2; exit 1; }
        cargo install --locked --quiet --path . --root "$prefix"
    fi
    echo "$prefix/bin" >> "$GITHUB_PATH"
}

case ${1:-} in
download) download ;;
build) build ;;
*) echo "usage: action.sh download|build" >&2 && exit 2 ;;
esac
