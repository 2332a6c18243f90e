// Tests of the helper with a real server, which RMQ_LITE_BIN or the PATH names, and with Apache's client.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import http from 'node:http';
import { after, before, beforeEach, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { SimpleConsumer } from 'rocketmq-client-nodejs';
import { RmqLite } from 'rmq-lite';

const run = promisify(execFile);
const here = new URL('.', import.meta.url);
const binary = process.env.RMQ_LITE_BIN || 'rmq-lite';
const bodies = messages => messages.map(({ body }) => body);

/** @type {RmqLite} */
let rmq;
before(async () => { rmq = await RmqLite.start(); });
beforeEach(() => rmq.reset());
after(() => rmq.close());

const refusesToConnect = web => assert.rejects(fetch(web), { message: 'fetch failed' });

test('a consumer is followed until it has finished', async () => {
  const billing = new SimpleConsumer({
    endpoints: rmq.grpc,
    namespace: '',
    requestTimeout: 60_000,
    consumerGroup: 'billing',
    subscriptions: new Map([['Orders', '*']]),
  });
  await billing.startup();
  try {
    const { id } = await rmq.send('Orders', 'two books');
    const [received] = await billing.receive(1);
    await rmq.awaitMessages('Orders', { key: id, group: 'billing', state: 'delivered' });
    await assert.rejects(rmq.idle({ group: 'billing', timeout: '1ms' }), /group "billing" has not finished/);
    await billing.ack(received);
    const [order] = await rmq.awaitMessages('Orders', { group: 'billing', state: 'consumed' });
    assert.deepEqual([order.id, order.body, order.state], [id, 'two books', 'consumed']);
    assert.deepEqual(await rmq.idle({ group: 'billing' }), ['billing']);
  } finally {
    await billing.shutdown();
  }
});

test('a message arrives as it was sent', async () => {
  await rmq.send('Orders', 'Grüße', { tag: 'new', keys: ['41', '42'], properties: { shop: 'Köln' } });
  const wanted = { tag: 'new', key: '42', property: { shop: 'Köln' }, body_contains: 'Grü' };
  const [{ body, tag, keys }] = await rmq.awaitMessages('Orders', wanted);
  assert.deepEqual({ body, tag, keys }, { body: 'Grüße', tag: 'new', keys: ['41', '42'] });
  await rmq.send('Pictures', new Uint8Array([255, 0]));
  const [picture] = await rmq.awaitMessages('Pictures');
  assert.deepEqual([picture.body, picture.body_encoding], ['/wA=', 'base64']);
});

test('a cursor leaves out what was before', async () => {
  await rmq.send('Orders', 'old');
  const old = await rmq.awaitMessages('Orders');
  await rmq.send('Orders', 'new');
  assert.deepEqual(bodies(await rmq.awaitMessages('Orders', { since: old.cursor })), ['new']);
  assert.equal((await rmq.awaitMessages('Orders')).matched, 2);
});

test('a wait in vain tells what came instead, and where it was asked', async () => {
  const { id } = await rmq.send('Orders', 'two books', { keys: ['41'] });
  await assert.rejects(rmq.awaitMessages('Orders', { key: '42', timeout: '1ms' }), error => {
    assert(error instanceof assert.AssertionError);
    assert.match(error.message, new RegExp(`latest mismatch: .*"42"\n.*${id}`));
    assert.match(error.stack ?? '', /rmq-lite\.test\.js/);
    assert.equal(/** @type {any} */ (error).problem.others[0].id, id);
    return true;
  });
});

test('a violated expectation tells why', async () => {
  for (const body of ['first', 'second']) await rmq.send('Orders', body, { keys: ['42'] });
  assert.equal((await rmq.expect('Orders', { count: 2, unique: 'body', settle: '1ms' })).length, 2);
  await assert.rejects(rmq.expect('Orders', { unique: 'key', settle: '1ms' }), { code: 'ERR_ASSERTION', message: /have the same key/ });
});

test('a mistake is no failed assertion', async () => {
  // @ts-expect-error
  await assert.rejects(rmq.awaitMessages('Orders', { tags: 'new' }), { name: 'Error', message: /unknown field `tags`/ });
});

test('time passes on demand', async () => {
  await assert.rejects(rmq.clock.advanceToNext('delayed'), { code: 'ERR_ASSERTION', message: /nothing is scheduled/ });
  const journeys = [
    () => rmq.clock.advance('2h'),
    () => rmq.clock.advanceToNext(),
    async () => rmq.clock.to(new Date((await rmq.request('GET', '/clock')).now_ms + 3 * 3600_000)),
  ];
  for (const journey of journeys) {
    const { id } = await rmq.send('Reminders', 'pay', { delay: '2h' });
    await rmq.expect('Reminders', { key: id, none: true, settle: '1ms' });
    assert.equal((await journey()).deliveries, 1);
    await rmq.awaitMessages('Reminders', { key: id });
  }
});

test('the clock stands still', async () => {
  const { now_ms } = await rmq.clock.freeze();
  assert.equal((await rmq.request('GET', '/clock')).now_ms, now_ms);
  await rmq.clock.freeze(false);
});

test('a reset empties the server', async () => {
  await rmq.send('Orders', 'two books');
  await rmq.reset({ keep: ['topics'] });
  await rmq.expect('Orders', { none: true, settle: '1ms' });
});

test('a snapshot is restored', async () => {
  await rmq.send('Orders', 'kept');
  await rmq.snapshot('one order');
  await rmq.send('Orders', 'forgotten');
  await rmq.restore('one order');
  assert.deepEqual(bodies(await rmq.expect('Orders', { settle: '1ms' })), ['kept']);
});

test('an export can be seeded', async () => {
  await rmq.send('Orders', 'two books', { keys: ['42'] });
  const lines = await rmq.export();
  await rmq.reset();
  await rmq.seed(lines);
  const [order] = await rmq.expect('Orders', { count: 1, settle: '1ms' });
  assert.deepEqual(order.keys, ['42']);
});

test('faults are listed until they are removed', async () => {
  for (const name of ['busy', 'slow / lame']) {
    await rmq.faults.add(name, { at: { topic: 'Orders' }, when: { times: 1 }, then: { delay: '1s' } });
  }
  const busy = (await rmq.faults.list()).find(({ name }) => name === 'busy');
  assert.deepEqual([busy?.at?.topic, busy?.hits], ['Orders', 0]);
  await rmq.faults.remove('slow / lame');
  assert.deepEqual((await rmq.faults.list()).map(({ name }) => name), ['busy']);
  await rmq.faults.remove();
  assert.deepEqual(await rmq.faults.list(), []);
});

test('the doctor finds a client at the wrong port', async () => {
  await fetch(`http://${rmq.namesrv}`);
  assert((await rmq.doctor()).some(({ detail, remedy }) => detail.includes('HTTP') && remedy));
});

test('a server of one\'s own ends when it is closed', async () => {
  const own = await RmqLite.start('--slave');
  assert.equal((await own.request('GET', '/clock')).skew_ms, 0);
  assert.equal(own.env.NAMESRV_ADDR, own.namesrv);
  await own[Symbol.asyncDispose]();
  await refusesToConnect(own.web);
  await own.close();
});

for (const end of ['', 'process.exit(1)', 'process.kill(process.pid, "SIGKILL")']) {
  test(`the server ends with the test process: ${end || 'nothing left to do'}`, async () => {
    const code = `import { RmqLite } from 'rmq-lite'; console.log((await RmqLite.start()).web); ${end}`;
    // The server has the same standard error, so this waits for the end of both.
    const ended = run(process.execPath, ['--input-type=module', '-e', code], { cwd: here, timeout: 120_000 });
    const { stdout } = await ended.catch(error => error);
    await refusesToConnect(stdout.trim());
  });
}

test('a server that cannot start says so', async () => {
  await assert.rejects(RmqLite.start('--no-such-flag'), /exited with code 2 during startup/);
  process.env.RMQ_LITE_BIN = '/nowhere/rmq-lite';
  try {
    await assert.rejects(RmqLite.start(), /^Error: cannot run \/nowhere\/rmq-lite \(from RMQ_LITE_BIN\): no such file/);
  } finally {
    process.env.RMQ_LITE_BIN = binary;
  }
});

test('the server around the tests is used', async () => {
  const code = `import { RmqLite } from 'rmq-lite'; const rmq = RmqLite.connect();
    await rmq.send('Orders', 'x'); await rmq.close(); await rmq.awaitMessages('Orders');`;
  await run(binary, ['run', '--', process.execPath, '--input-type=module', '-e', code], { cwd: here });
  assert.throws(() => RmqLite.connect(), /rmq-lite run/);
});

test('the first test of the README passes', async () => {
  const readme = await readFile(new URL('../README.md', here), 'utf8');
  const first = new URL('readme.js', here);
  await writeFile(first, readme.match(/```js\n(.*?)```/s)?.[1] ?? '');
  try {
    await run(process.execPath, [fileURLToPath(first)]);
  } finally {
    await rm(first);
  }
});
