// A caller's flags beside those that the library sets.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { RmqLite } from 'rmq-lite';

for (const flag of ['--ephemeral', '--free-ports', '--json', '--until-stdin-closes', '--log=warn']) {
  test(`a caller may pass ${flag}`, async t => {
    const rmq = await RmqLite.start(flag);
    t.after(() => rmq.close());
    assert.deepEqual(await rmq.doctor(), []);
  });
}

test('--data-dir keeps messages for the next server', async t => {
  const directory = mkdtempSync(join(tmpdir(), 'data-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const first = await RmqLite.start('--data-dir', directory);
  await first.send('Orders', 'kept').finally(() => first.close());
  const second = await RmqLite.start(`--data-dir=${directory}`);
  const [order] = await second.awaitMessages('Orders').finally(() => second.close());
  assert.equal(order.body, 'kept');
});

test('a headless server says that it has no HTTP API', async t => {
  const rmq = await RmqLite.start('--headless');
  t.after(() => rmq.close());
  await assert.rejects(rmq.doctor(), /--headless/);
});

test('--strict starts a strict server', async t => {
  const rmq = await RmqLite.start('--strict=5.3');
  t.after(() => rmq.close());
  await rmq.send('orders', 'x');
  const { provision } = await rmq.request('GET', '/doctor?provision=true');
  assert.match(provision, /relied on no convenience/);
});
