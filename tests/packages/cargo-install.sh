#!/bin/bash
# Installs rmq-lite with `cargo install --git` from this repository's HEAD, and from the output of `cargo package`.
# Both are debug builds in the usual target directory, so they reuse the dependencies of `cargo test`.
set -euo pipefail
# shellcheck source=tests/packages/common.sh
. "$(dirname "$0")/common.sh"
mkdir -p "${CARGO_TARGET_DIR:-$root/target}"
target_dir=$(cd "${CARGO_TARGET_DIR:-$root/target}" && pwd)

# install_from <name> <source option>...
install_from() {
    local began=$SECONDS
    cargo install --quiet --locked --debug --target-dir "$target_dir" --root "$work/$1" "${@:2}"
    [ "$(ls "$work/$1/bin")" = rmq-lite ] || fail "$1 installed: $(ls "$work/$1/bin")"
    expect 0 'to topic "orders"' env PATH="$work/$1/bin:$PATH" rmq-lite run -- rmq-lite send orders hello
    echo "cargo install from $1: ok ($((SECONDS - began)) s)"
}

# The builds overwrite debug/rmq-lite, which other tests may be running: do not run this script beside them.
cd "$root"
install_from git --git "$(python3 -c 'import pathlib; print(pathlib.Path.cwd().as_uri())')"

cargo package --quiet --workspace --exclude rmq-lite-bench-tools --allow-dirty --no-verify --target-dir "$work/packaged"
mkdir -p "$work/unpacked/.cargo"
cd "$work/unpacked"
# The packages name each other as crates of a registry, which their unpacked copies stand in for.
for package in "$work"/packaged/package/*.crate; do
    name=$(basename "${package%-*}")
    mkdir "$name"
    tar -xzf "$package" -C "$name" --strip-components 1
    [ "$name" != rmq-lite ] || continue
    echo "patch.crates-io.$name.path = '$name'" >> .cargo/config.toml
done
cmp "$root/LICENSE" rmq-lite/LICENSE
cmp "$root/NOTICE" rmq-lite/NOTICE
# Records the stand-ins in the lock file, and keeps every other version.
(cd rmq-lite && cargo metadata --quiet --format-version 1 > /dev/null)
install_from package --path rmq-lite
