#!/bin/bash
# Type-checks the code for Windows and macOS, tests included, on Linux. Nothing is linked.
# Clippy sees only crates/system, because the other crates have no code for these systems alone.
# The C parts of TLS are still compiled: by mingw for Windows, and by Zig from PyPI for macOS.
# STRICT=1: a missing tool is a failure; otherwise it is named and the check is left out.
set -euo pipefail
cd "$(dirname "$0")/../.."
for tool in rustup python3 x86_64-w64-mingw32-gcc; do
    command -v $tool > /dev/null && continue
    echo "skipped: $tool is missing"
    [ "${STRICT:-0}" != 1 ]
    exit
done
conditions=$(grep -rnE --include='*.rs' --exclude-dir=system \
    'cfg_select!|cfg\($|cfg\(.*(unix|windows|target_)|cfg_attr\(.*path =' build.rs src crates tests/it tools/bench)
if grep -vE 'cfg\((unix|target_os = "linux"|all\(test, unix\))\)|cfg\((all\()?target_env = "musl"' <<< "$conditions"; then
    echo "Linux does not compile this code; move it to crates/system, or use \`if cfg!(...)\`" >&2
    exit 1
fi
rustup --quiet target add x86_64-pc-windows-gnu aarch64-apple-darwin
zig=$PWD/target/zigbuild
[ -x "$zig/bin/pip" ] || python3 -m venv "$zig"
"$zig/bin/pip" install -q --disable-pip-version-check cargo-zigbuild==0.25.1 ziglang==0.17.1

export RUSTC_WORKSPACE_WRAPPER=$PWD/tests/platforms/lint-crate.sh
cargo check --quiet --all-targets --target x86_64-pc-windows-gnu
PATH=$zig/bin:$PATH cargo-zigbuild check --quiet --all-targets --target aarch64-apple-darwin
echo "lints: Windows and macOS ok"
