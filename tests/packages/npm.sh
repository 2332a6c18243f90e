#!/bin/bash
# Runs the first test of the Node.js README in an empty project, with the tarballs of OUT and no other rmq-lite.
#   tests/packages/npm.sh OUT
set -euo pipefail
[ $# -eq 1 ] || { echo "usage: $0 OUT" >&2; exit 2; }
if ! command -v npm > /dev/null; then
    echo "npm skipped: npm is missing"
    [ "${STRICT:-0}" != 1 ]
    exit
fi
readme=$(cd "$(dirname "$0")/../.." && pwd)/clients/node/README.md
out=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unset RMQ_LITE_BIN RMQ_LITE_RUN
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false npm_config_loglevel=error
fail() { cat "$work/log" >&2; echo "npm: $*" >&2; exit 1; }

for tarball in "$out"/rmq-lite-*.tgz; do
    tar tzf "$tarball" > "$work/log"
    [ "$(grep -cE '^package/(LICENSE|NOTICE|THIRD-PARTY-LICENSES.txt)$' "$work/log")" = 3 ] || fail "$tarball lacks a licence file"
done
library=$out/$(sed -n 's|^    npm install .*/dist/||p' "$readme")
[ -f "$library" ] || fail "the README installs $library, which does not exist"
tar xzOf "$library" package/package.json > "$work/log"
node -e 'const { dependencies, optionalDependencies, peerDependencies } = JSON.parse(fs.readFileSync(0));
    const sources = Object.values({ ...dependencies, ...optionalDependencies, ...peerDependencies });
    process.exit(sources.every(source => source.startsWith("file:")) ? 0 : 1)' < "$work/log" ||
    fail "a dependency would come from the registry"

mkdir "$work/a project" "$work/bin"
ln -s "$(node -p process.execPath)" "$(command -v sh)" "$work/bin/"
cd "$work/a project"
echo '{ "private": true }' > package.json
npm install --save-dev --prefer-offline rocketmq-client-nodejs@1.0.8 vitest@5.1.2 > "$work/log"
awk 'inside && /^```/ { exit } inside; $0 == "```js" { inside = 1 }' "$readme" > first.test.mjs

# isolated [VARIABLE=VALUE]... COMMAND...: PATH has only node and sh.
isolated() { env PATH="$work/bin" "$@" > "$work/log" 2>&1; }
first_test() { isolated "$@" node --test --test-reporter=tap first.test.mjs && grep -q '^# pass 1$' "$work/log"; }

started=$SECONDS
npm install --save-dev --offline "$library" > "$work/log"
first_test || fail "the README's first test failed"
echo "npm: $((SECONDS - started)) s from the install command to a green test"
installed=(node_modules/@rmq-lite/*)
[ ${#installed[@]} = 1 ] || fail "packages of other platforms were installed: ${installed[*]}"

npm ci --prefer-offline > "$work/log"
cli=node_modules/.bin/rmq-lite
first_test $cli run -- || fail "the command does not work after npm ci"
status=0
isolated $cli run -- sh -c 'exit 7' || status=$?
[ $status = 7 ] || fail "the command exited with $status instead of 7"
isolated RMQ_LITE_BIN="$PWD/$cli" $cli --version || fail "the command does not work when RMQ_LITE_BIN names it"

# The FIFO ends when the server has exited. Only a server that stops by itself exits with 0.
mkfifo "$work/output"
$cli start --ephemeral --free-ports --json > "$work/output" 2> "$work/log" &
{ read -r _ && kill $! && cat; } < "$work/output" > /dev/null
wait $! || fail "the command did not pass SIGTERM on"

if first_test RMQ_LITE_BIN="$work/missing" || ! grep -qF "cannot run $work/missing" "$work/log"; then
    fail "RMQ_LITE_BIN did not override the bundled executable in the library"
fi
if isolated RMQ_LITE_BIN="$work/missing" $cli --version || ! grep -qF "cannot run $work/missing (from RMQ_LITE_BIN)" "$work/log"; then
    fail "RMQ_LITE_BIN did not override the bundled executable in the command"
fi

# The runner's own timeout is off, so that a slow machine cannot fail this; the message names the wait that was used.
cat > wait.spec.mjs << 'JS'
import { RmqLite } from 'rmq-lite';
import { expect, test } from 'vitest';
test('the default wait is shorter than 5 s', { timeout: 0 }, async () => {
  await expect((await RmqLite.start()).awaitMessages('Orders')).rejects.toThrow('timed out after 4s with 0 of 1 matching messages');
});
JS
isolated node_modules/.bin/vitest run wait.spec.mjs || fail "the default wait under Vitest is wrong"
