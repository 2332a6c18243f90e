// A server with access control.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { RmqLite } from 'rmq-lite';

const binary = process.env.RMQ_LITE_BIN || 'rmq-lite';

test('a secured server hands out credentials', async t => {
  const directory = mkdtempSync(join(tmpdir(), 'acl-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const acl = join(directory, 'acl.yml');
  writeFileSync(acl, 'users: [{name: app, policies: [{resource: Topic:orders, actions: Pub}]}]');
  const rmq = await RmqLite.startSecured({ users: { app: 'env:秘密' }, acl });
  t.after(() => rmq.close());
  assert.deepEqual([rmq.accessKey, rmq.secretKey], ['app', 'env:秘密']);
  await rmq.reset();
  execFileSync(binary, ['send', 'orders', 'x'], { env: { ...process.env, ...rmq.env } });
  await rmq.createUser('auditor', 'old');
  await rmq.createUser('auditor', 'other', { 'Topic:audit': ['Pub'] });
  const auditor = Object.assign(RmqLite.attach(rmq.web), { accessKey: 'auditor', secretKey: 'other' });
  await auditor.send('audit', 'x');
  await assert.rejects(auditor.send('orders', 'x'), /Topic:orders/);

  const inner = `const rmq = await (await import('${new URL('../index.js', import.meta.url)}')).RmqLite.joinOrStart();
    await rmq.reset(); console.log(rmq.secretKey);`;
  const run = ['run', '--user', 'app:s', '--acl', acl, '--', process.execPath, '--input-type=module', '-e', inner];
  assert.equal(execFileSync(binary, run, { encoding: 'utf8' }), 's\n');
});

test('security flags work like the options', async t => {
  const rmq = await RmqLite.start('--user', 'app:pass:s', '--tls', 'enforcing');
  t.after(() => rmq.close());
  assert.deepEqual([rmq.accessKey, rmq.secretKey, rmq.env.ROCKETMQ_PRODUCER_SECRET_KEY], ['app', 's', 's']);
  await rmq.reset();
});
