#!/bin/bash
# tools/bench/build.sh DIRECTORY
# Builds the programs of this package into DIRECTORY/tools; DIRECTORY must be absolute. Reads DIST_PROFILE and DIST_PGO as
# packaging/build.sh does. The gRPC floor is profile-guided like the server, or it would be slower than it has to be; the other
# floors spend their time in the kernel.
set -euo pipefail
[[ $# = 1 && $1 == /* ]] || { echo "usage: tools/bench/build.sh DIRECTORY" >&2; exit 2; }
cd "$(dirname "$0")/../.."
directory=$1 tools=$1/tools profile=${DIST_PROFILE:-dist} host=$(rustc --print host-tuple)
profdata=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
built=$directory/build/$host/${profile/#dev/debug}/examples
read -r -a cargo <<< "${CARGO:-cargo}"
build=("${cargo[@]}" build --locked --profile "$profile" --package rmq-lite-bench-tools --target "$host" --target-dir "$directory/build")

# build_floor RUSTC_FLAG
build_floor() { packaging/with-rustc-flag.sh "$1" "${build[@]}" --example grpc_floor; }

# train FLOOR_FLAG...
train() {
    local address
    coproc FLOOR { LLVM_PROFILE_FILE=$raw/%m.profraw exec "$built/grpc_floor" "$@"; }
    floor=$!
    trap 'kill "$floor"' EXIT
    read -r _ _ _ address <&"${FLOOR[0]}"
    "$tools/grpc" send "$address" 20000
    "$tools/grpc" consume "$address" 20000
    "$tools/grpc" latency "$address" 2000
    trap - EXIT
    kill -INT "$floor"
    wait "$floor"
}

mkdir -p "$tools"
"${build[@]}" --examples
cp "$built"/{floor,grpc,grpc_floor,queue_files} "$tools"
[[ ${DIST_PGO:-$([ "$profile" = dist ] && echo 1)} = 1 && -x $profdata ]] || exit 0

recorded=$directory/grpc_floor.profdata raw=$directory/grpc_floor.raw
build_floor -Cprofile-generate
if [[ $built/grpc_floor -nt $recorded || $built/grpc -nt $recorded || tools/bench/build.sh -nt $recorded ]]; then
    rm -rf "$raw"
    mkdir "$raw"
    train > /dev/null
    train --store "$raw/store" > /dev/null
    "$profdata" merge --output "$raw/merged" "$raw"/*.profraw
    mv "$raw/merged" "$recorded"
    rm -r "$raw"
fi
build_floor "-Cprofile-use=$recorded"
cp "$built/grpc_floor" "$tools"
