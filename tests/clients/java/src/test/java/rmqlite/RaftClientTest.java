package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rmqlite.RaftGroup.BOUND;
import static rmqlite.RaftGroup.pollingOften;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.exception.RemotingException;

/** What the tests of a {@link RaftGroup} share: clients that find a new leader soon, and a load whose history is checked. */
abstract class RaftClientTest extends ClientTest {
    /** A started producer that tries each send once: what is stored twice then is the group's doing. */
    DefaultMQProducer producer(RaftGroup group) throws MQClientException {
        DefaultMQProducer producer = pollingOften(newProducer(group.any()));
        producer.setRetryTimesWhenSendFailed(0);
        producer.start();
        return producer;
    }

    DefaultMQPushConsumer newPushConsumer(RaftGroup group, String name, String topic) throws MQClientException {
        DefaultMQPushConsumer consumer = pollingOften(newPushConsumer(group.any(), name));
        // Usually 3 s, in which the next leader may have come and gone.
        consumer.getDefaultMQPushConsumerImpl().setPullTimeDelayMillsWhenException(100);
        consumer.subscribe(topic, "*");
        return consumer;
    }

    DefaultMQPullConsumer pullConsumer(RaftGroup group, String name) throws MQClientException {
        DefaultMQPullConsumer consumer = pollingOften(new DefaultMQPullConsumer(name));
        introduce(consumer, group.any(), "pull");
        closing(consumer::shutdown);
        consumer.start();
        return consumer;
    }

    static MessageQueue queue(String topic, int id) {
        return new MessageQueue(topic, RaftGroup.NAME, id);
    }

    /** The bodies in a queue, by offset. */
    static List<String> stored(DefaultMQPullConsumer reader, MessageQueue queue) {
        List<String> bodies = new ArrayList<>();
        Until.holds(queue + " is read", BOUND, () -> {
            for (;;) {
                PullResult result = reader.pull(queue, "*", bodies.size(), 32);
                if (result.getMsgFoundList() == null) {
                    return bodies.size() == reader.maxOffset(queue);
                }
                for (MessageExt message : result.getMsgFoundList()) {
                    assertEquals(bodies.size(), message.getQueueOffset(), "the next offset of " + queue);
                    bodies.add(text(message));
                }
            }
        });
        return bodies;
    }

    /** Two senders for each queue of a new topic, and an orderly, a concurrent and a pull consumer, which go on whatever happens. */
    final class Load {
        private static final long PAUSE_NS = 2_000_000;
        /** How long a client stays with a leader that stands still. */
        private static final int TIMEOUT_MS = 1_000;

        private final RaftGroup group;
        private final String topic;
        private final List<QueueHistory> queues = new ArrayList<>();
        private final List<Future<?>> senders = new ArrayList<>();
        private final Future<?> puller;
        private final AtomicIntegerArray acknowledged;
        private final AtomicInteger failed = new AtomicInteger();
        private volatile boolean over;

        Load(RaftGroup group, int queueCount) throws Exception {
            this.group = group;
            topic = group.createTopic("load", queueCount);
            for (int id = 0; id < queueCount; id++) {
                queues.add(new QueueHistory("queue " + id + " in " + group.dir));
            }
            DefaultMQPushConsumer orderly = newPushConsumer(group, Names.unique("orderly"), topic);
            orderly.registerMessageListener((MessageListenerOrderly) (batch, context) -> {
                batch.forEach(message -> queues.get(message.getQueueId()).orderly.add(message));
                return ConsumeOrderlyStatus.SUCCESS;
            });
            orderly.start();
            DefaultMQPushConsumer concurrent = newPushConsumer(group, Names.unique("concurrent"), topic);
            concurrent.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
                batch.forEach(message -> queues.get(message.getQueueId()).concurrent.add(message));
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            concurrent.start();

            acknowledged = new AtomicIntegerArray(2 * queueCount);
            ExecutorService threads = Executors.newCachedThreadPool();
            closing(() -> over = true);
            for (DefaultMQProducer producer : List.of(producer(group), producer(group))) {
                for (int id = 0; id < queueCount; id++) {
                    int sender = senders.size();
                    MessageQueue queue = queue(topic, id);
                    senders.add(threads.submit(() -> send(sender, producer, queue)));
                }
            }
            DefaultMQPullConsumer pulling = pullConsumer(group, Names.unique("pulling"));
            puller = threads.submit(() -> pull(pulling));
            threads.shutdown();
        }

        /** Reads the ends of the queues during every fault, while a push consumer waits for a leader that stands still. */
        private Void pull(DefaultMQPullConsumer consumer) throws InterruptedException {
            long[] next = new long[queues.size()];
            for (int id = 0; !over; id = (id + 1) % next.length) {
                try {
                    PullResult result = consumer.pull(queue(topic, id), "*", next[id], 32, TIMEOUT_MS);
                    assertTrue(result.getNextBeginOffset() >= next[id], "sent back from " + next[id] + " in " + group.dir + ": " + result);
                    next[id] = result.getNextBeginOffset();
                    if (result.getMsgFoundList() != null) {
                        result.getMsgFoundList().forEach(queues.get(id).pulled::add);
                    }
                    LockSupport.parkNanos(PAUSE_NS);
                } catch (MQClientException | MQBrokerException | RemotingException notServed) {
                    LockSupport.parkNanos(10 * PAUSE_NS);
                }
            }
            return null;
        }

        private Void send(int sender, DefaultMQProducer producer, MessageQueue queue) throws InterruptedException {
            QueueHistory history = queues.get(queue.getQueueId());
            for (int number = 0; !over; number++) {
                String body = sender + "-" + number;
                QueueHistory.Send send = history.begin(body);
                try {
                    SendResult result = producer.send(message(topic, body), queue, TIMEOUT_MS);
                    assertEquals(SendStatus.SEND_OK, result.getSendStatus());
                    history.acknowledge(send, result.getQueueOffset());
                    acknowledged.incrementAndGet(sender);
                    LockSupport.parkNanos(PAUSE_NS);
                } catch (MQClientException | MQBrokerException | RemotingException notAcknowledged) {
                    failed.incrementAndGet();
                    LockSupport.parkNanos(10 * PAUSE_NS);
                }
            }
            return null;
        }

        /** Waits until each sender has so many more acknowledgements. */
        void awaitAcknowledged(int more) throws Exception {
            int[] wanted = new int[senders.size()];
            Arrays.setAll(wanted, sender -> acknowledged.get(sender) + more);
            for (Future<?> running : senders) {
                int sender = senders.indexOf(running);
                Until.holds("the group in " + group.dir + " acknowledges sends", BOUND,
                    () -> running.isDone() || acknowledged.get(sender) >= wanted[sender]);
                if (running.isDone()) {
                    running.get();
                }
            }
        }

        /** Waits until one more send has failed. */
        void awaitFailure() {
            int before = failed.get();
            Until.holds("a send fails", BOUND, () -> failed.get() > before);
        }

        /** Ends the load, lets the consumers finish, and checks the history and the members' logs; returns a line about it. */
        String check() throws Exception {
            over = true;
            puller.get();
            for (Future<?> sender : senders) {
                sender.get();
            }
            DefaultMQPullConsumer reader = pullConsumer(group, Names.unique("reader"));
            long stored = 0;
            long confirmed = 0;
            for (QueueHistory history : queues) {
                MessageQueue queue = queue(topic, queues.indexOf(history));
                stored += history.check(() -> stored(reader, queue));
                confirmed += history.acknowledged();
            }
            return confirmed + " messages acknowledged, none lost; " + (stored - confirmed) + " of " + failed + " others stored; "
                + group.assertEqualLogs() + " equal bytes in each log";
        }
    }
}
