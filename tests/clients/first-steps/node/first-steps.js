const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');

const server = { endpoints: process.env.ROCKETMQ_ENDPOINTS ?? '127.0.0.1:8081', namespace: '' };

async function main() {
  const consumer = new SimpleConsumer({ ...server, consumerGroup: 'billing', subscriptions: new Map([['sales', '*']]) });
  await consumer.startup();
  const producer = new Producer(server);
  await producer.startup();
  await producer.send({ topic: 'sales', body: Buffer.from('order 1') });

  for (const message of await consumer.receive(16)) {
    console.log('received', message.body.toString());
    await consumer.ack(message);
  }
  process.exit();
}

main();
