#!/bin/bash
# Installs rmq-lite with `cargo install --git` from this repository's HEAD, and from the output of `cargo package`.
# Run it with `make cargo-install`: it reuses the output of `make build`, with the same BUILD_TARGET.
set -euo pipefail
# shellcheck source=tests/packages/common.sh
. "$(dirname "$0")/common.sh"
mkdir -p "${CARGO_TARGET_DIR:-$root/target}"
target_dir=$(cd "${CARGO_TARGET_DIR:-$root/target}" && pwd)
# With other compiler flags than those of `make build`, every crate would be compiled again.
options=(--quiet --locked --target-dir "$work/target" --config "$root/.cargo/config.toml")
unoptimised=(--config profile.release.package.rmq-lite.opt-level=0)
for crate in "$root"/crates/*/; do
    unoptimised+=(--config "profile.release.package.rmq-lite-$(basename "$crate").opt-level=0")
done
if [ -n "${BUILD_TARGET:-}" ]; then
    options+=(--target "$BUILD_TARGET")
    export TARGET_CC=musl-gcc
fi

# install_from <name> <build directory> <option>...
install_from() {
    local began=$SECONDS
    # Only intermediate files go to the build directory, so the binary that other tests run stays as it is.
    CARGO_BUILD_BUILD_DIR=$2 cargo install "${options[@]}" --root "$work/$1" "${@:3}"
    [ "$(ls "$work/$1/bin")" = rmq-lite ] || fail "$1 installed: $(ls "$work/$1/bin")"
    expect 0 'to topic "orders"' env PATH="$work/$1/bin:$PATH" rmq-lite run -- rmq-lite send orders hello
    echo "cargo install from $1: ok ($((SECONDS - began)) s)"
}

cd "$root"
repository=$(python3 -c 'import pathlib; print(pathlib.Path.cwd().as_uri())')
# Cargo assumes that its checkouts never change, and reuses any earlier build of these crates. That is correct only if
# `make build` has compiled HEAD. It reads nothing from clients/ and tests/, where other tests may be writing files.
changes=$(git status --porcelain -- . ':!clients' ':!tests')
if [ -z "$changes" ]; then
    install_from git "$target_dir" --git "$repository"
else
    printf 'HEAD is compiled from scratch, because of these uncommitted changes:\n%s\n' "$changes"
    install_from git "$work/build" --git "$repository" "${unoptimised[@]}"
fi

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
install_from package "$target_dir" --path rmq-lite "${unoptimised[@]}"
