// The 5.x client for Node.js against a secured server: rmq-lite run --acl ../../acl.yml -- node acl.js
const assert = require('node:assert/strict');
const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');

/** @param {string} accessKey @param {string} accessSecret */
const signed = (accessKey, accessSecret) =>
  ({ endpoints: process.env.ROCKETMQ_ENDPOINTS, namespace: '', sessionCredentials: { accessKey, accessSecret } });

async function allowed() {
  const topic = 'SecuredNode';
  const producer = new Producer({ ...signed('producer', 'producer-secret'), topic });
  await producer.startup();
  await producer.send({ topic, body: Buffer.from('allowed') });
  const subscriptions = new Map([[topic, '*']]);
  const consumer = new SimpleConsumer({ ...signed('consumer', 'consumer-secret'), consumerGroup: topic, subscriptions, awaitDuration: 15_000 });
  await consumer.startup();
  const [first] = await consumer.receive(1, 30_000);
  await consumer.changeInvisibleDuration(first, 1000);
  const [again] = await consumer.receive(1, 30_000);
  assert.equal(again.body.toString(), 'allowed');
  await consumer.ack(again);
}

/** @param {string} user @param {string} secret @param {string} topic @param {string} remark */
function denied(user, secret, topic, remark) {
  return assert.rejects(new Producer({ ...signed(user, secret), topic }).startup(), error => {
    while (error.cause) error = error.cause;
    assert.equal(error.name, 'UnauthorizedException');
    assert.equal(error.code, 40100);
    assert(error.message.endsWith(remark), error.message);
    return true;
  });
}

// Side by side, because a client that cannot start retries for three seconds.
Promise.all([
  allowed(),
  denied('producer', 'wrong', 'SecuredNode', 'check signature failed.'),
  denied('stranger', 'secret', 'SecuredNode', 'User:stranger is not found.'),
  denied('producer', 'producer-secret', 'Payroll', 'User:producer has no permission to access Topic:Payroll from 127.0.0.1, no matched policies.'),
]).then(() => process.exit());
