// Servers that run elsewhere. The real one wants no token from loopback, so a mock shows the header.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after, test } from 'node:test';
import { RmqLite } from 'rmq-lite';

const mock = createServer(({ method, headers }, response) => {
  response.end(method !== 'DELETE' ? JSON.stringify(Buffer.from(headers.authorization ?? '', 'latin1').toString()) : '<html>');
});
await once(mock.listen(0, '127.0.0.1'), 'listening');
after(() => mock.close());
const echo = `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (mock.address()).port}`;

test('the token comes from the option or else the environment', async () => {
  delete process.env.RMQ_LITE_WEB_TOKEN;
  assert.equal(await RmqLite.attach(echo).request('GET', '/'), '');
  Object.assign(process.env, { RMQ_LITE_WEB: echo, RMQ_LITE_WEB_TOKEN: 'secret' });
  assert.equal(await RmqLite.connect().request('GET', '/'), 'Bearer secret');
  assert.equal(await RmqLite.attach(echo).request('GET', '/'), 'Bearer secret');
  assert.equal(await RmqLite.attach(echo, { token: '口令' }).request('GET', '/'), 'Bearer 口令');
  assert.equal(await RmqLite.attach(echo, { token: '口令' }).request('POST', '/', 'text'), 'Bearer 口令');
});

test('https never falls back to plain text', async () => {
  await assert.rejects(RmqLite.attach(echo.replace('http:', 'https:')).request('GET', '/'), /SSL/);
});

test('the response of another program is named', async () => {
  await assert.rejects(RmqLite.attach(echo).faults.remove(), /status 200 without JSON/);
});

test('an attached server outlives close', async t => {
  const rmq = await RmqLite.start();
  t.after(() => rmq.close());
  const attached = RmqLite.attach(`${rmq.web}/`, { namesrv: rmq.namesrv, grpc: rmq.grpc });
  assert.deepEqual({ ...attached.env, RMQ_LITE_BROKER: rmq.env.RMQ_LITE_BROKER }, rmq.env);
  await attached.send('Orders', 'two books');
  await attached.close();
  await rmq.awaitMessages('Orders');
});

test('attach needs a URL', () => {
  for (const web of ['', 'localhost:8082', 'http://', 'ftp://localhost']) {
    assert.throws(() => RmqLite.attach(web), /must look like http:\/\/localhost:8082/);
  }
});
