#!/bin/bash
# Tests of the console: types and lints of its modules, and its behaviour in a browser against a real server.
#   RMQ_LITE_BIN=target/debug/rmq-lite tests/ui/run.sh
# Needs Node 26 or newer with npm, and Chromium (CHROMIUM=/path/to/it when it has another name); for the Java clients Maven and a
# JDK; for the token `unshare` and `ip`.
# STRICT=1: a missing tool is a failure; otherwise it is named and its tests are left out.
# KEEP_SHOTS=DIR keeps a picture of each page. UI_FROM_DISK=1 takes scripts and styles from ui/, so that a change needs no build.
# With --bench it runs benches/console.mjs instead.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
failed=

missing() {
    echo "skipped: $1 is missing"
    [ "${STRICT:-0}" != 1 ] || failed="$failed $1(missing)"
}

finish() {
    [ -z "$failed" ] || { echo "failed:$failed" >&2; exit 1; }
    exit 0
}

command -v node > /dev/null || { missing node; finish; }
command -v npm > /dev/null || { missing npm; finish; }
[ -z "${RMQ_LITE_BIN:-}" ] || RMQ_LITE_BIN=$(readlink -f "$RMQ_LITE_BIN")
cd "$here" || exit 2
# The lockfile names no registry: npm asks the one it is configured for.
if ! cmp -s package-lock.json node_modules/.installed-lock 2> /dev/null; then
    if npm ci --no-audit --no-fund --ignore-scripts --omit-lockfile-registry-resolved --loglevel=error; then
        cp package-lock.json node_modules/.installed-lock
    else
        missing "what npm downloads (npm ci)"; finish
    fi
fi

if [ "${1:-}" != --bench ]; then
    npx --no-install tsc -p . && echo "types: ok" || failed="$failed types"
    (cd ../.. && tests/ui/node_modules/.bin/oxlint --deny-warnings -c tests/ui/.oxlintrc.json --ignore-path tests/ui/.oxlintignore \
        ui tests/ui) || failed="$failed lints"
fi

bin=${RMQ_LITE_BIN:-}
[ -n "$bin" ] || bin=$(ls -t "$here"/../../target/{release,debug}/rmq-lite 2> /dev/null | head -1)
browsers=(chromium chromium-browser google-chrome)
# The headless shell is the same engine and needs less CPU, but the benchmark measures a browser that users have.
[ "${1:-}" = --bench ] || browsers=(chromium-headless-shell "${browsers[@]}")
browser=${CHROMIUM:-$(command -v "${browsers[@]}" | head -n 1)}
if [ -z "$bin" ] || [ ! -x "$bin" ]; then
    missing "the rmq-lite executable (make build)"
elif [ -z "$browser" ]; then
    missing chromium
else
    export RMQ_LITE_BIN=$(readlink -f "$bin") CHROMIUM=$browser
    [ "${1:-}" != --bench ] || exec node ../../benches/console.mjs
    part() { # part <name> [what to run it in]...
        "${@:2}" node --test --test-reporter=spec "$1.test.js" || failed="$failed $1"
    }
    # A network with nothing but its loopback device, on which the server takes one address for another machine's.
    [ "$EUID" = 0 ] && own=-n || own=-rn
    elsewhere() { unshare $own sh -c 'ip link set lo up && ip address add 192.0.2.1/32 dev lo && exec "$@"' - "$@"; }
    # The boxes that stand in for missing letters are narrower than those, so text that is cut off would pass.
    [ -n "$(fc-list :lang=zh-cn 2> /dev/null)" ] || missing "a Chinese font (fonts-wqy-microhei)"
    part kit
    part frame
    part messages
    part topics
    part types
    part access
    part chinese
    part size
    part lessons
    part raft
    if command -v mvn > /dev/null && command -v javac > /dev/null; then part clients; else missing "Maven or a JDK"; fi
    if elsewhere true 2> /dev/null; then part token elsewhere; else missing "a network namespace (unshare, ip)"; fi
fi
finish
