// Priority messages and lite topics with the 5.x client for Node.js. ../../priority-and-lite.sh creates the topics and groups.
const assert = require('node:assert/strict');
const { EventEmitter, on } = require('node:events');
const { ConsumeResult, LitePushConsumerBuilder, Producer, SimpleConsumer } = require('rocketmq-client-nodejs');

const server = { endpoints: process.env.ROCKETMQ_ENDPOINTS ?? '', namespace: '' };

/**
 * With two topics, this client waits forever if its settings arrive before the second route.
 * @param {string} topic
 */
async function newProducer(topic) {
  const producer = new Producer({ ...server, topic });
  await producer.startup();
  return producer;
}

async function highestPriorityComesFirst() {
  const topic = `NodePriority${process.env.TOPIC_SUFFIX}`;
  const producer = await newProducer(topic);
  // This client takes priority 0 for a normal message.
  for (const priority of [2, 1, 3]) await producer.send({ topic, priority, body: Buffer.from(`${priority}`) });
  const subscriptions = new Map([[topic, '*']]);
  const consumer = new SimpleConsumer({ ...server, consumerGroup: `${topic}Readers`, subscriptions, awaitDuration: 15_000 });
  await consumer.startup();
  for (const priority of [3, 2, 1]) {
    const [message] = await consumer.receive(1, 30_000);
    assert.equal(message?.body.toString(), `${priority}`);
    await consumer.ack(message);
  }
}

async function litePushConsumerGetsItsLiteTopicInOrder() {
  const topic = `NodeLite${process.env.TOPIC_SUFFIX}`;
  const producer = await newProducer(topic);
  const inbox = new EventEmitter();
  const messages = on(inbox, 'message');
  /** @param {import('rocketmq-client-nodejs').MessageView} message */
  const consume = ({ liteTopic, body }) => {
    inbox.emit('message', liteTopic, body.toString());
    return ConsumeResult.SUCCESS;
  };
  const consumer = await new LitePushConsumerBuilder().setClientConfiguration(server).setConsumerGroup(`${topic}Readers`)
    .bindTopic(topic).setMessageListener({ consume }).build();
  await consumer.subscribeLite('mine');
  await producer.send({ topic, liteTopic: 'other', body: Buffer.from('0') });
  for (const body of '123') {
    await producer.send({ topic, liteTopic: 'mine', body: Buffer.from(body) });
    assert.deepEqual((await messages.next()).value, ['mine', body]);
  }
}

async function main() {
  setTimeout(() => assert.fail('not finished in two minutes'), 120_000);
  for (const proof of [highestPriorityComesFirst, litePushConsumerGetsItsLiteTopicInOrder]) {
    await proof();
    console.log(`Node.js: ${proof.name} ... ok`);
  }
  process.exit();
}

main();
