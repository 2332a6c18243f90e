// Messages, durations, seeds and states as a JavaScript programmer writes them.
import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, beforeEach, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { RmqLite } from 'rmq-lite';

/** @type {RmqLite} */
let rmq;
before(async () => { rmq = await RmqLite.joinOrStart(); });
beforeEach(() => rmq.reset());
after(() => rmq.close());

test('an object is a JSON body, and one key needs no array', async () => {
  const body = { title: '订单', timeout: 5, items: [1.5] };
  await rmq.send('Orders', body, { key: 42 });
  const [order] = await rmq.awaitMessages('Orders', { key: 42, timeout: 5000 });
  assert.deepEqual([JSON.parse(order.body), order.keys, order.groups], [body, ['42'], []]);
  await rmq.send('Maps', new Map([['id', 1]]));
  assert.equal((await rmq.awaitMessages('Maps'))[0].body, '{"id":1}');
});

test('a Map or a Set inside a body keeps its content', async () => {
  await rmq.send('Orders', { items: new Map([['book', new Set([1, 2])]]) });
  assert.equal((await rmq.awaitMessages('Orders'))[0].body, '{"items":{"book":[1,2]}}');
});

test('properties are found as they were sent', async () => {
  const properties = { count: 1, paid: true, region: 'eu' };
  await rmq.send('Orders', { id: 42 }, { properties });
  assert.equal((await rmq.awaitMessages('Orders', { property: properties, body_contains: 42 })).length, 1);
});

test('the warnings of a seed are emitted', async () => {
  const warned = once(process, 'warning');
  await rmq.seed([{ kind: 'message', topic: 'Orders', body: 'PAID' }]);
  assert.match((await warned)[0].message, /is read as base64/);
});

test('numbers are milliseconds', async () => {
  await assert.rejects(rmq.awaitMessages('Orders', { timeout: 20 }), /after 20ms/);
  await rmq.send('Orders', 'later', { delay: 3_600_000 });
  assert.equal((await rmq.clock.advance(7_200_000, { wait: false })).deliveries, 1);
  assert.equal((await rmq.clock.reset()).skew_ms, 0);
  await rmq.faults.add('slow', { then: { delay: 2000 } });
  assert.deepEqual((await rmq.faults.list())[0].then, { delay: '2s' });
});

test('a seed is text, a file or an array', async t => {
  const directory = await mkdtemp(join(tmpdir(), 'seed-'));
  t.after(() => rm(directory, { recursive: true }));
  const [file, yaml] = [join(directory, 'seed.yaml'), '# 注释\n- topic: Orders\n  body: Grüße 订单\n'];
  await writeFile(file, yaml);
  for (const seed of [yaml, Buffer.from(yaml), file, pathToFileURL(file), [{ topic: 'Orders', body: 'Grüße 订单' }]]) {
    await rmq.reset({ seed: false });
    await rmq.seed(seed);
    assert.deepEqual((await rmq.expect('Orders', { settle: 1 })).map(({ body }) => body), ['Grüße 订单']);
  }
  await assert.rejects(rmq.seed(join(directory, 'missing.yaml')), { code: 'ENOENT' });
});

test('a failure has the finding of the doctor', async () => {
  await rmq.send('Orders', 'two books');
  await assert.rejects(rmq.awaitMessages('Orders', { state: 'consumed', timeout: 1 }), /doctor \(unread-topic\): .*Orders/);
});

test('a body that JSON cannot encode opens no connection', async t => {
  let sockets = 0;
  const count = () => { sockets += 1; };
  subscribe('net.client.socket', count);
  t.after(() => unsubscribe('net.client.socket', count));
  await assert.rejects(rmq.send('Orders', { id: 1n }), { name: 'TypeError', message: /BigInt/ });
  await rmq.doctor();
  assert.equal(sockets, 1);
});

test('a view is sent as the bytes that it covers', async () => {
  const { buffer } = Uint8Array.of(0, 1, 255, 254, 253, 252, 6, 7);
  const views = [new Uint16Array(buffer, 2, 2), new DataView(buffer, 2, 4), new Uint8Array(buffer, 2, 4), buffer.slice(2, 6)];
  await Promise.all(views.map(view => rmq.send('Orders', view)));
  const found = await rmq.awaitMessages('Orders', { count: views.length });
  assert.deepEqual(found.map(({ body }) => Buffer.from(body, 'base64').toString('hex')), views.map(() => 'fffefdfc'));
  await rmq.seed(new DataView(new TextEncoder().encode('- topic: Seeded\n  body: a\n').buffer));
  await rmq.expect('Seeded', { count: 1, settle: 1 });
});

test('an object whose content JSON would lose is rejected', async () => {
  await assert.rejects(rmq.send('Orders', new Blob(['a'])), { name: 'TypeError', message: /Blob/ });
  await assert.rejects(rmq.send('Orders', Promise.resolve('a')), { name: 'TypeError', message: /Promise/ });
  await assert.rejects(rmq.send('Orders', { id: Promise.resolve(1) }), { name: 'TypeError', message: /"id"/ });
  await assert.rejects(rmq.seed(Promise.resolve([])), TypeError);
  await assert.rejects(rmq.expect('Orders', { property: /** @type {any} */ (Promise.resolve({})) }), TypeError);
  await rmq.send('Orders', { empty: {}, list: [], at: new Date(0) });
  const [order] = await rmq.expect('Orders', { count: 1, settle: 1 });
  assert.equal(order.body, '{"empty":{},"list":[],"at":"1970-01-01T00:00:00.000Z"}');
});

test('a number that is not finite is rejected', async () => {
  const calls = [
    rmq.expect('Orders', { count: NaN }),
    rmq.expect('Orders', { min: Infinity }),
    rmq.expect('Orders', { key: NaN, none: true }),
    rmq.expect('Orders', { property: { price: NaN }, none: true }),
    rmq.send('Orders', { max: Infinity }),
    rmq.send('Orders', 'a', { deliver_at: new Date(NaN) }),
    rmq.clock.advance(NaN),
    rmq.faults.add('busy', { when: { probability: NaN }, then: { code: 'SYSTEM_BUSY' } }),
  ];
  await Promise.all(calls.map(call => assert.rejects(call, { name: 'TypeError', message: /must be a (finite number|valid date)/ })));
});

test('Infinity as an upper limit means no limit', async () => {
  await rmq.send('Orders', 'a');
  await rmq.expect('Orders', { min: 1, max: Infinity, settle: 1 });
  await rmq.faults.add('busy', { when: { times: Infinity }, then: { code: 'SYSTEM_BUSY' } });
});

test('a number is no options, except that an assertion rejects it', async () => {
  /** @type {any[]} */
  const numbers = [0, 5];
  for (const number of numbers) {
    await rmq.send('Indexed', 'a', number);
    await assert.rejects(rmq.expect('Indexed', number), TypeError);
    await assert.rejects(rmq.awaitMessages('Indexed', number), TypeError);
    await assert.rejects(rmq.idle(number), TypeError);
  }
  await rmq.expect('Indexed', { count: 2, settle: 1 });
});

test('options that are not an object are rejected', async () => {
  /** @type {any[]} */
  const wrong = [true, 'billing', [], new Map([['count', 1]]), Promise.resolve({})];
  const calls = wrong.flatMap(options => [
    rmq.expect('Orders', options),
    rmq.awaitMessages('Orders', options),
    rmq.idle(options),
    rmq.send('Orders', 'a', options),
    rmq.reset(options),
    rmq.clock.advance(1, options),
    rmq.clock.advanceToNext('any', options),
    rmq.clock.to(new Date(), options),
    rmq.faults.add('busy', options),
    rmq.createUser('auditor', 'secret', options),
    (async () => RmqLite.attach(rmq.web, options))(),
  ]);
  await Promise.all(calls.map(call => assert.rejects(call, { name: 'TypeError', message: /options must be an object/ })));
  /** @type {any[]} */
  const absent = [undefined, null, false];
  await Promise.all(absent.map(options => rmq.send('Orders', 'a', options)));
});
