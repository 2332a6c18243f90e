#!/usr/bin/env node
// The `rmq-lite` command of the npm package: runs the executable, and passes on signals and its exit status.
'use strict';
const { spawn } = require('node:child_process');
const { existsSync, realpathSync } = require('node:fs');
const { constants } = require('node:os');
const { isatty } = require('node:tty');
const { bundledBinary } = require('./bundled.cjs');

/**
 * Says whether a command leads back to this script, which would then start itself forever.
 * @param {string} command
 * @returns {boolean}
 */
function isThisScript(command) {
  const isShim = /(^|node_modules[\\/]\.bin[\\/])rmq-lite(\.cmd|\.exe)?$/.test(command);
  return isShim || (existsSync(command) && realpathSync(command) === realpathSync(__filename));
}

const named = process.env.RMQ_LITE_BIN;
const binary = named && !isThisScript(named) ? named : bundledBinary();
if (!binary) {
  console.error(`rmq-lite: the package @rmq-lite/${process.platform}-${process.arch} is not installed. Reinstall from a`
    + ' directory that has its tarball, without --omit=optional, or set RMQ_LITE_BIN to the executable.');
  process.exit(127);
}

for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM', 'SIGHUP'])) {
  process.on(signal, () => {
    // A terminal sends Ctrl-C to the child too, and a second one would skip the draining. On Windows `kill` is never graceful.
    const hasReachedChild = process.platform === 'win32' || (signal === 'SIGINT' && [0, 1, 2].some(isatty));
    if (!hasReachedChild) child.kill(signal);
  });
}
const child = spawn(binary, process.argv.slice(2), { stdio: 'inherit' });
child.on('error', cause => {
  console.error(`rmq-lite: cannot run ${binary}${binary === named ? ' (from RMQ_LITE_BIN)' : ''}: ${cause.message}`);
  process.exit(127);
});
child.on('exit', (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code));
