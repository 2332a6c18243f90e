#!/bin/bash
# tools/bench/build.sh DIRECTORY
# Builds the programs of this package into DIRECTORY/tools; DIRECTORY must be absolute. Where packaging/build.sh makes a
# profile-guided build, so does this script, or the floors would be slower than they have to be. It reads the same variables,
# and trains with short runs of DIRECTORY/rmq-lite as the load generator.
set -euo pipefail
[[ $# = 1 && $1 == /* ]] || { echo "usage: tools/bench/build.sh DIRECTORY" >&2; exit 2; }
cd "$(dirname "$0")/../.."
directory=$1 profile=${DIST_PROFILE:-dist} host=$(rustc --print host-tuple)
profdata=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
read -r -a cargo <<< "${CARGO:-cargo}"

# build NAME [RUSTC_FLAG]...: links DIRECTORY/NAME to the programs
build() {
    local name=$1 flags
    shift
    flags=$(IFS=$'\x1f' && echo "$*")
    env ${flags:+"CARGO_ENCODED_RUSTFLAGS=$flags"} "${cargo[@]}" build --locked --profile "$profile" --package rmq-lite-bench-tools \
        --examples --target "$host" --target-dir "$directory/build-$name"
    ln -sfn "build-$name/$host/${profile/#dev/debug}/examples" "$directory/$name"
}

if [[ ${DIST_PGO:-$([ "$profile" = dist ] && echo 1)} != 1 || ! -x $profdata ]]; then
    build tools
    exit
fi
# The floors are killed, so their counters must live in the file (%c).
build recorders -Cprofile-generate -Cllvm-args=-runtime-counter-relocation
recorded=$directory/tools.profdata raw=$directory/tools.raw
if [[ $directory/recorders/floor -nt $recorded || $directory/recorders/grpc_floor -nt $recorded ]]; then
    rm -rf "$raw"
    LLVM_PROFILE_FILE=$raw/%p%c.profraw python3 -m benches run --rounds 1 --apache none --binary "$directory/rmq-lite" \
        --tools "$directory/recorders" --output "$raw/results.json" send pull latency grpc-send grpc-receive grpc-latency > /dev/null
    "$profdata" merge --output "$recorded" "$raw"/*.profraw
    rm -r "$raw"
fi
build tools "-Cprofile-use=$recorded"
