package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rmqlite.RaftGroup.BOUND;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.function.Consumer;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import rmqlite.RaftGroup.End;

/** DLedger mode: what clients see of three brokers that elect their master, and what outlasts kill -9 and SIGTERM of the leader. */
class DLedgerTest extends RaftClientTest {
    private static final int SYSTEM_ERROR = 1;
    private static final int SYSTEM_BUSY = 2;

    private RaftGroup group;

    @BeforeEach
    void start() throws Exception {
        group = closing(new RaftGroup());
    }

    /** Sends until a message is acknowledged, and returns its body; each attempt has another, since it may be stored all the same. */
    private static String send(DefaultMQProducer producer, String topic, String what, Consumer<Message> prepare) {
        return Until.gives("a message is acknowledged", BOUND, () -> {
            Message message = message(topic, Names.unique(what));
            prepare.accept(message);
            var result = producer instanceof TransactionMQProducer ? producer.sendMessageInTransaction(message, null) : producer.send(message);
            assertEquals(SendStatus.SEND_OK, result.getSendStatus());
            return text(message);
        });
    }

    private static String send(DefaultMQProducer producer, String topic, String what) {
        return send(producer, topic, what, message -> { });
    }

    /** Waits until a topic's only queue has these bodies, asserts that it has none twice, and returns all. */
    private static List<String> awaitEachOnce(DefaultMQPullConsumer reader, String topic, List<String> wanted) {
        List<String> stored = Until.gives("all is delivered", BOUND, () -> {
            List<String> now = stored(reader, queue(topic, 0));
            Set<String> missing = new HashSet<>(wanted);
            now.forEach(missing::remove);
            if (!missing.isEmpty()) {
                throw new IllegalStateException("missing are " + missing);
            }
            return now;
        });
        stored.forEach(body -> assertEquals(1, Collections.frequency(stored, body), "copies of " + body));
        return stored;
    }

    /** After a change of leader mqadmin shows the new one as broker 0, and the others as their number + 1. */
    @Test
    void mqadminTellsRoles() throws Exception {
        String topic = group.createTopic("roles", 1);
        group.endLeader(End.KILL_9).startAgain();
        group.withinOneTerm(() -> {
            Server leader = group.leader();
            Mqadmin clusterList = Mqadmin.run(leader, "clusterList");
            Mqadmin topicRoute = Mqadmin.run(leader, "topicRoute", "-t", topic);
            for (Server member : group.members) {
                int id = member == leader ? 0 : group.members.indexOf(member) + 1;
                clusterList.says("^" + RaftGroup.CLUSTER + " +" + RaftGroup.NAME + " +" + id + " +" + member.broker());
                topicRoute.says(id + "\"?:\"" + member.broker());
            }
            return null;
        });
        for (Server member : group.members) {
            // A follower that misses heartbeats is a candidate for a moment, in the same term.
            Until.holds("brokerStatus tells role and leader of " + member.broker(), BOUND, () -> {
                Server leader = group.leader();
                Mqadmin status = Mqadmin.run(member, "brokerStatus", "-b", member.broker());
                return status.matches("^raftRole\\s+: " + (member == leader ? "leader" : "follower"))
                    && status.matches("^raftLeader\\s+: n" + group.members.indexOf(leader));
            });
        }
    }

    /** haStatus, which Apache refuses in this mode, shows the leader's followers, and a follower's leader by its port for peers. */
    @Test
    void haStatusTellsRoles() {
        Assumptions.assumeFalse(Oracle.client4(), "this client has no haStatus");
        awaitFollowersInSync(2);
        Until.holds("a follower names its leader", BOUND, () -> {
            Server leader = group.leader();
            return Mqadmin.run(leader, "haStatus", "-b", group.others(leader).get(0).broker())
                .matches("^#MasterAddr\\s+[\\d.]+:" + (14911 + group.members.indexOf(leader)));
        });
        group.endLeader(End.KILL_9);
        awaitFollowersInSync(1);
    }

    private void awaitFollowersInSync(int count) {
        Until.holds(count + " of 2 followers are in sync", BOUND, () -> Mqadmin.run(group.any(), "haStatus", "-b", group.leader().broker())
            .matches("^#SlaveNum\\s+2\\s+#InSyncSlaveNum\\s+" + count));
    }

    /** No client sends to a follower unless its route is old, so this is a single request. */
    @Test
    void aFollowerRefusesSends() throws Exception {
        String topic = group.createTopic("follower", 1);
        group.withinOneTerm(() -> {
            Server leader = group.leader();
            for (Server follower : group.others(leader)) {
                RemotingCommand answer = closing(new Raw(follower.broker())).call(Raw.SEND_MESSAGE_V2, "refused",
                    "a", "pg", "b", topic, "c", "TBW102", "d", 1, "e", 0, "f", 0, "g", System.currentTimeMillis(), "h", 0);
                assertEquals(SYSTEM_BUSY, answer.getCode(), answer.getRemark());
                assertTrue(answer.getRemark().startsWith("[REJECTREQUEST]"), answer.getRemark());
            }
            return null;
        });
    }

    /** A send that waits when the majority is lost gets code 1. Then there is no broker 0, and sends get 2 and are not stored. */
    @Test
    void withoutAMajorityNothingIsAcknowledged() throws Exception {
        String topic = group.createTopic("minority", 1);
        MessageQueue queue = queue(topic, 0);
        // A send that comes late, when the leader has given up already, does not wait: then all is done again.
        Until.holds("a send waits while the majority is lost", BOUND, () -> {
            Server leader = group.leader();
            DefaultMQProducer withOldRoute = newProducer(leader);
            withOldRoute.setPollNameServerInterval(Integer.MAX_VALUE);
            withOldRoute.start();
            withOldRoute.send(message(topic, Names.unique("before")), queue);
            try {
                for (Server follower : group.others(leader)) {
                    follower.signal("STOP");
                }
                Exception waited = assertThrows(Exception.class, () -> withOldRoute.send(message(topic, Names.unique("waits")), queue));
                if (!(waited instanceof MQBrokerException) || ((MQBrokerException) waited).getResponseCode() != SYSTEM_ERROR) {
                    throw waited;
                }
                assertTrue(waited.getMessage().contains("in-sync replicas not enough"), waited.getMessage());
                Until.holds("the leader is a follower at the NameServers", BOUND, () -> {
                    Map<Long, String> registered = group.registered();
                    return !registered.containsKey(0L) && leader.broker().equals(registered.get(group.members.indexOf(leader) + 1L));
                });
                var refused = assertThrows(MQBrokerException.class, () -> withOldRoute.send(message(topic, "refused"), queue));
                assertEquals(SYSTEM_BUSY, refused.getResponseCode(), refused.getMessage());
                return true;
            } finally {
                for (Server follower : group.others(leader)) {
                    follower.signal("CONT");
                }
            }
        });
        String after = send(producer(group), topic, "after");
        assertFalse(awaitEachOnce(pullConsumer(group, Names.unique("reader")), topic, List.of(after)).contains("refused"));
    }

    /** Producers and consumers go on by themselves; what was acknowledged is there once, and comes in order. */
    @Test
    void orderWithinAQueueHolds() throws Exception {
        Load load = new Load(group, 1);
        for (End how : End.values()) {
            load.awaitAcknowledged(50);
            Server former = group.endLeader(how);
            load.awaitAcknowledged(50);
            former.startAgain();
        }
        load.check();
    }

    /** A group goes on at the offset that it committed the moment before. */
    @Test
    void committedOffsetsSurvive() throws Exception {
        DefaultMQProducer producer = producer(group);
        for (End how : End.values()) {
            String topic = group.createTopic("offsets", 1);
            String name = Names.unique("g");
            List<String> sent = List.of(send(producer, topic, "consumed"), send(producer, topic, "next"));
            DefaultMQPullConsumer before = pullConsumer(group, name);
            int next = awaitEachOnce(before, topic, sent).indexOf(sent.get(1));
            Until.holds("the offset is committed", BOUND, () -> {
                before.pull(queue(topic, 0), "*", 0, 1); // makes the group known to whoever leads now
                before.getOffsetStore().updateConsumeOffsetToBroker(queue(topic, 0), next, false);
                return true;
            });
            Server former = group.endLeader(how);

            before.shutdown();
            Received after = new Received(newPushConsumer(group, name, topic), true);
            after.consumer.start();
            after.awaitAll(List.of(sent.get(1)), BOUND);
            assertEquals(sent.get(1), after.bodies().get(0), "the first message after " + how);
            former.startAgain();
        }
    }

    /** The next leader has the topics that an administrator and a first send made the moment before. */
    @Test
    void newTopicsSurvive() throws Exception {
        DefaultMQProducer producer = producer(group);
        producer.setDefaultTopicQueueNums(1);
        DefaultMQPullConsumer reader = pullConsumer(group, Names.unique("reader"));
        for (End how : End.values()) {
            String byAdmin = group.createTopic("made", 7);
            String bySend = Names.unique("sent");
            String first = send(producer, bySend, "first");
            Server former = group.endLeader(how);

            var topics = Admin.of(former).api.getAllTopicConfig(group.leader().broker(), BOUND.toMillis()).getTopicConfigTable();
            assertTrue(topics.keySet().containsAll(List.of(byAdmin, bySend)), "after " + how + ": " + topics.keySet());
            assertEquals(List.of(7, 1), List.of(topics.get(byAdmin).getWriteQueueNums(), topics.get(bySend).getWriteQueueNums()));
            awaitEachOnce(reader, bySend, List.of(first));
            former.startAgain();
        }
    }

    /** The next leader asks about what was undecided, and does not deliver again what was committed. */
    @Test
    void pendingTransactionsAreDecided() throws Exception {
        String topic = group.createTopic("transactions", 1);
        Map<String, LocalTransactionState> decisions = new ConcurrentHashMap<>();
        Set<String> answered = ConcurrentHashMap.newKeySet();
        TransactionMQProducer producer = RaftGroup.pollingOften(new TransactionMQProducer(Names.unique("tx")));
        introduce(producer, group.any(), "tx");
        producer.setRetryTimesWhenSendFailed(0);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object unused) {
                return text(message).startsWith("at once") ? LocalTransactionState.COMMIT_MESSAGE
                    : decisions.getOrDefault(text(message), LocalTransactionState.UNKNOW);
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                if (decisions.containsKey(text(message))) {
                    answered.add(text(message));
                }
                return executeLocalTransaction(message, null);
            }
        });
        closing(producer::shutdown);
        producer.start();
        DefaultMQPullConsumer reader = pullConsumer(group, Names.unique("reader"));
        for (End how : End.values()) {
            String atOnce = send(producer, topic, "at once");
            String rolledBack = send(producer, topic, "rolled back");
            String committed = send(producer, topic, "committed");
            assertFalse(awaitEachOnce(reader, topic, List.of(atOnce)).contains(committed), "delivered before it is decided");
            Server former = group.endLeader(how);

            decisions.put(rolledBack, LocalTransactionState.ROLLBACK_MESSAGE);
            decisions.put(committed, LocalTransactionState.COMMIT_MESSAGE);
            Until.holds("the next leader asks about both", BOUND, () -> answered.containsAll(decisions.keySet()));
            List<String> stored = awaitEachOnce(reader, topic, List.of(atOnce, committed, send(producer, topic, "at once")));
            assertTrue(stored.stream().noneMatch(body -> body.startsWith("rolled back")), "after " + how + ": " + stored);
            former.startAgain();
        }
    }

    /** The leader ends while it delivers: some messages have come, others wait. */
    @Test
    void delayLevelsAndTimersComeOnce() throws Exception {
        String topic = group.createTopic("delayed", 1);
        DefaultMQProducer producer = producer(group);
        DefaultMQPullConsumer reader = pullConsumer(group, Names.unique("reader"));
        List<String> sent = new ArrayList<>();
        Runnable sendBoth = () -> {
            sent.add(send(producer, topic, "level", message -> message.setDelayTimeLevel(1)));
            sent.add(send(producer, topic, "timer", message -> message.getProperties().put("TIMER_DELAY_MS", "1000")));
        };
        for (End how : End.values()) {
            int before = sent.size();
            Until.holds("the first ones are delivered", BOUND, () -> {
                sendBoth.run();
                return reader.maxOffset(queue(topic, 0)) > before + 10;
            });
            Server former = group.endLeader(how);

            // What the next leader delivers a second time comes before these.
            sendBoth.run();
            awaitEachOnce(reader, topic, sent);
            former.startAgain();
        }
    }

    /** A message that was sent back to one leader, and that the group's offset has passed, comes again from the next. */
    @Test
    void retriesSurvive() throws Exception {
        String topic = group.createTopic("retried", 1);
        DefaultMQProducer producer = producer(group);
        DefaultMQPushConsumer consumer = newPushConsumer(group, Names.unique("g"), topic);
        Set<String> retried = ConcurrentHashMap.newKeySet();
        consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            if (context.getMessageQueue().getTopic().equals(topic)) {
                context.setDelayLevelWhenNextConsume(1);
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            retried.add(text(batch.get(0)));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        for (End how : End.values()) {
            String body = send(producer, topic, "fails");
            Until.holds("the group's offset is behind it", BOUND, () -> {
                consumer.getDefaultMQPushConsumerImpl().persistConsumerOffset();
                RemotingCommand answer = Raw.once(group.leader().broker(), Raw.QUERY_CONSUMER_OFFSET,
                    "consumerGroup", consumer.getConsumerGroup(), "topic", topic, "queueId", 0);
                return Long.parseLong(answer.getExtFields().get("offset")) == producer.maxOffset(queue(topic, 0));
            });
            Server former = group.endLeader(how);
            Until.holds("it comes from the retry topic after " + how, BOUND, () -> retried.contains(body));
            former.startAgain();
        }
    }

    /** What was popped from one leader and never acknowledged is revived by the next, for a group that still pops. */
    @Test
    void popCheckPointsSurvive() throws Exception {
        Assumptions.assumeFalse(Oracle.client4(), "this client has no POP");
        String topic = group.createTopic("popped", 1);
        String name = Names.unique("g");
        group.withinOneTerm(() -> Mqadmin.run(group.any(), "setConsumeMode", "-c", RaftGroup.CLUSTER, "-t", topic, "-g", name,
            "-m", "POP", "-q", "0").says("success"));
        DefaultMQPushConsumer consumer = newPushConsumer(group, name, topic);
        DefaultMQPushConsumer.class.getMethod("setClientRebalance", boolean.class).invoke(consumer, false);
        DefaultMQPushConsumer.class.getMethod("setPopInvisibleTime", long.class).invoke(consumer, 5_000);
        consumer.setConsumeThreadMax(32);
        consumer.setConsumeThreadMin(32);
        Set<String> held = ConcurrentHashMap.newKeySet();
        Set<String> revived = ConcurrentHashMap.newKeySet();
        Semaphore end = new Semaphore(0);
        closing(() -> end.release(32));
        consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            MessageExt message = batch.get(0);
            if (held.add(text(message)) || message.getReconsumeTimes() == 0) {
                end.acquireUninterruptibly();
            } else if (message.getProperty("POP_CK") != null) {
                revived.add(text(message));
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        DefaultMQProducer producer = producer(group);
        for (End how : End.values()) {
            String body = send(producer, topic, "held");
            Until.holds("it is popped", BOUND, () -> held.contains(body));
            // With a later change the group has the check point and the offset, too, and cannot simply offer the message anew.
            group.createTopic("later", 1);
            Server former = group.endLeader(how);
            Until.holds("it is revived after " + how, BOUND, () -> revived.contains(body));
            former.startAgain();
        }
    }
}
