// The library under `rmq-lite run`, with a real `node --test` in a subprocess.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

const library = join(import.meta.dirname, '..');

/**
 * Writes a project and runs node there under `run`, with a seed, a fault and evidence. `OWN` has the URL of run's server.
 * @param {import('node:test').TestContext} t
 * @param {Record<string, string>} files
 * @param {string[]} words
 * @returns {{ status: number | null, output: string, evidence: (name: string) => string }}
 */
function run(t, files, ...words) {
  const cwd = mkdtempSync(join(tmpdir(), 'run-'));
  t.after(() => rmSync(cwd, { recursive: true }));
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(library, join(cwd, 'node_modules/rmq-lite'));
  symlinkSync(join(library, 'node_modules/rocketmq-client-nodejs'), join(cwd, 'node_modules/rocketmq-client-nodejs'));
  writeFileSync(join(cwd, 'seed.yaml'), '- topic: Stock\n  body: seeded\n');
  writeFileSync(join(cwd, 'faults.yaml'), '- name: busy\n  at: {topic: Other}\n  then: {code: SYSTEM_BUSY}\n');
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
  const flags = ['--seed', 'seed.yaml', '--fault', 'faults.yaml', '--keep-on-fail', 'kept'];
  const command = ['sh', '-c', 'OWN=$RMQ_LITE_WEB exec "$@"', 'sh', process.execPath, ...words];
  const { status, stdout, stderr } = spawnSync(process.env.RMQ_LITE_BIN || 'rmq-lite', ['run', ...flags, '--', ...command], {
    cwd,
    encoding: 'utf8',
    timeout: 180_000,
    // With this variable the inner runner would take itself for a test file.
    env: { ...process.env, NODE_TEST_CONTEXT: undefined },
  });
  const kept = join(cwd, 'kept');
  return {
    status,
    output: stdout + stderr,
    evidence: name => readFileSync(join(kept, readdirSync(kept)[0], 'tests', name, 'messages.txt'), 'utf8'),
  };
}

/**
 * Returns a test file whose first test fails.
 * @param {string} file
 * @returns {string}
 */
const suite = file => `
  import assert from 'node:assert/strict';
  import { after, afterEach, before, beforeEach, test } from 'node:test';
  import { RmqLite } from 'rmq-lite';
  let rmq;
  before(async () => { rmq = await RmqLite.joinOrStart(); });
  beforeEach(() => rmq.reset());
  afterEach(context => rmq.reportIfFailed(context));
  after(() => rmq.close());
  for (const name of ['${file} fails', '${file} passes']) test(name, async () => {
    assert.equal(process.env.RMQ_LITE_WEB, rmq.web);
    assert.equal((await rmq.faults.list()).length, 1);
    await rmq.faults.remove();
    await rmq.send('Stock', name);
    assert.deepEqual((await rmq.expect('Stock', { settle: 1 })).map(it => it.body).sort(), [name, 'seeded']);
    assert(name.endsWith('passes'), 'on purpose');
  });`;

test('parallel files each have the seed, the faults and their evidence', t => {
  const { output, evidence } = run(t, { 'a.test.mjs': suite('a'), 'b.test.mjs': suite('b') }, '--test', '--test-concurrency=2');
  assert.match(output, /pass 2\n. fail 2\n/);
  assert.match(evidence('a-fails'), /: a fails\n/);
  assert.match(evidence('b-fails'), /: b fails\n/);
  assert.throws(() => evidence('a-passes'), { code: 'ENOENT' });
});

test('the first test of the README joins the server of run', t => {
  const first = readFileSync(join(library, 'README.md'), 'utf8').match(/```js\n(.*?)```/s)?.[1];
  const check = `test('joined', async () => {
    if (rmq.web !== process.env.OWN) throw new Error('another server');
    await rmq.awaitMessages('Stock');
  });`;
  const { status, output } = run(t, { 'first.mjs': first + check }, 'first.mjs');
  assert.equal(status, 0, output);
});

test('further servers are seeded copies, and an open lease lets the process exit', t => {
  const code = `
    import assert from 'node:assert/strict';
    import { RmqLite } from 'rmq-lite';
    const servers = [await RmqLite.start(), await RmqLite.joinOrStart(), await RmqLite.joinOrStart()];
    assert.equal(servers[1].web, process.env.OWN);
    for (const rmq of servers) {
      await rmq.expect('Stock', { count: 1, settle: 1 });
      await rmq.send('Stock', 'more');
    }
    await servers[2].reportIfFailed({ task: { name: 'c', suite: { name: 'b' }, file: { name: 'a' }, result: { state: 'fail' } } });
    await servers[0].close();
    await servers[0].close();
    await assert.rejects(servers[0].doctor(), { code: 'ECONNREFUSED' });
    process.exitCode = 7;`;
  const { status, output, evidence } = run(t, { 'main.mjs': code }, 'main.mjs');
  assert.equal(status, 7, output);
  assert.match(evidence('a-b-c'), /: more\n/);
});

test('a Vitest test has evidence only if its final result is a failure', t => {
  // The task as afterEach gets it: Vitest retries, and inverts the state of `test.fails`, only afterwards.
  const failed = {
    'last-attempt': { retry: 2, result: { state: 'fail', retryCount: 2 } },
    'conditional-retry': { retry: { count: 2, condition: 'timeout' }, result: { state: 'fail', retryCount: 0 } },
    'unexpected-pass': { fails: true, retry: 2, result: { state: 'pass', retryCount: 0 } },
  };
  const notFailed = {
    'early-attempt': { retry: 2, result: { state: 'fail', retryCount: 1 } },
    'delayed-retry': { retry: { count: 2, delay: 10 }, result: { state: 'fail', retryCount: 0 } },
    'passed-on-retry': { retry: 2, result: { state: 'pass', retryCount: 2 } },
    'expected-failure': { fails: true, result: { state: 'fail', retryCount: 0 } },
    skipped: { fails: true, result: { state: 'skip' } },
  };
  const code = `
    import { RmqLite } from 'rmq-lite';
    const rmq = await RmqLite.joinOrStart();
    for (const [name, task] of Object.entries(${JSON.stringify({ ...failed, ...notFailed })})) {
      await rmq.reportIfFailed({ task: { name, ...task } });
    }
    process.exitCode = 7;`;
  const { status, output, evidence } = run(t, { 'main.mjs': code }, 'main.mjs');
  assert.equal(status, 7, output);
  for (const name of Object.keys(notFailed)) assert.throws(() => evidence(name), { code: 'ENOENT' }, name);
  for (const name of Object.keys(failed)) assert.match(evidence(name), /: seeded\n/);
});
