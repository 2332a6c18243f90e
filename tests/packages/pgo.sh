#!/bin/bash
# tests/packages/pgo.sh GRPC_CLIENT: tests profile-guided builds. Building rmq-lite twice would take too long, so the training
# runs on $RMQ_LITE_BIN, and packaging/build.sh builds a tiny workspace with the same names.
set -euo pipefail
# shellcheck source=tests/packages/common.sh
. "$(dirname "$0")/common.sh"
[[ -x ${RMQ_LITE_BIN:-} && -x ${1:-} ]] || fail "usage: RMQ_LITE_BIN=… tests/packages/pgo.sh GRPC_CLIENT"
[ "$(uname -s)" = Linux ] || { echo "skipped: only Linux builds are profile-guided"; exit 0; }
have curl && have rustup && have musl-gcc || exit 0

TRAIN_MESSAGES=100 RMQ_LITE_NAME=other NAMESRV_ADDR=127.0.0.1:1 "$root/packaging/train.sh" "$RMQ_LITE_BIN" "$1"
expect 1 "train.sh failed" env TRAIN_MESSAGES=100 "$root/packaging/train.sh" "$RMQ_LITE_BIN" false

target=$("$root/packaging/host-target.sh")
cd "$work"
mkdir -p .cargo src packaging tools/examples
cp "$root"/packaging/{build,with-rustc-flag}.sh packaging
echo "target.'cfg(unix)'.rustflags = ['--cfg', 'configured']" > .cargo/config.toml
cat > Cargo.toml << 'END'
workspace.members = ["tools"]
package = { name = "rmq-lite", edition = "2024" }
profile.dist.inherits = "release"
END
echo 'package = { name = "rmq-lite-bench-tools", edition = "2024" }' > tools/Cargo.toml
echo 'fn main() {}' > tools/examples/grpc.rs
cat > src/main.rs << 'END'
fn main() { assert!(cfg!(all(configured, quoted = "value\\"))); }
END
cat > packaging/train.sh << 'END'
#!/bin/sh
echo run >> trainings
[ -z "$TRAIN_MESSAGES" ] && [ -x "$2" ] && "$1" && "$1" && "$1"
END
chmod +x packaging/train.sh
cargo generate-lockfile --offline --quiet
unset CARGO_TARGET_DIR DIST_PROFILE DIST_PGO CARGO_ENCODED_RUSTFLAGS
export RUSTFLAGS='--emit=llvm-ir  --cfg quoted="value\\"' CARGO_BUILD_TARGET=$target TRAIN_MESSAGES=100

# check <trainings so far> <whether the compiler knew that main runs three times>
check() {
    local binary has_profile=no
    rm -rf "target/$target"
    binary=$(packaging/build.sh "$target" 2> log) || fail "$(cat log)"
    [ "$binary" = "$work/target/$target/dist/rmq-lite" ] || fail "build.sh printed '$binary'"
    "$binary"
    [ -z "$(find . -name '*.profraw')" ] || fail "the result still records a profile"
    find "target/$target/dist" -name '*.ll' -exec cat {} + > compiled.ll
    [ -s compiled.ll ] || fail "the compiler wrote no LLVM IR"
    ! grep -qF '"function_entry_count", i64 3}' compiled.ll || has_profile=yes
    [ "$(wc -l < trainings) $has_profile" = "$*" ] || fail "expected '$*', got '$(wc -l < trainings) $has_profile'"
}
DIST_PGO=1 check 1 yes
check 1 yes
echo 'fn main() { std::hint::black_box(1); }' > src/main.rs
check 2 yes
echo 'fn main() { std::hint::black_box(1); }' > tools/examples/grpc.rs
check 3 yes
DIST_PGO=0 check 3 no

echo 'exit 7' >> packaging/train.sh
expect 7 "recording a profile" packaging/build.sh "$target"
expect 2 "must be 0 or 1" env DIST_PGO=yes packaging/build.sh "$target"

# Without musl-gcc the target would be linked by cargo-zigbuild, and not be trained.
mkdir bin
for tool in cargo rustc sed dirname mkdir curl; do ln -s "$(command -v $tool)" bin; done
ln -s /bin/false bin/cargo-zigbuild
expect 1 "DIST_PGO=1 needs" env DIST_PGO=1 PATH="$work/bin" packaging/build.sh "$target"
