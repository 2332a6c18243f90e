package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.RequestCallback;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.Test;

/** Remoting clients against a secured server: what a denial looks like, and that every feature works with minimal permissions. */
class AclTest extends SecuredTest {
    private static final int NO_PERMISSION = 16;
    private static final String TOPIC = "SecuredOrders";
    private static final String GROUP = "SecuredBilling";

    private Server serverWithTopic() {
        Server server = securedServer();
        Admin.of(server).createTopic(server, TOPIC, 1);
        return server;
    }

    private DefaultMQPushConsumer subscriber(Server server) throws Exception {
        DefaultMQPushConsumer consumer = newPushConsumer(server, GROUP, as("consumer"));
        consumer.subscribe(TOPIC, "*");
        return consumer;
    }

    @Test
    void deniedClientsGetApachesCodeAndRemark() throws Exception {
        Server server = serverWithTopic();
        assertSendDenied(server, null, "username cannot be null.");
        assertSendDenied(server, as("producer", "wrong"), "check signature failed.");
        assertSendDenied(server, as("stranger"), "User:stranger is not found.");
        assertSendDenied(server, as("consumer"), noPermission("consumer", "Topic:" + TOPIC));
        assertEquals(0, Admin.of(server).messages(TOPIC));

        String forbidden = Admin.of(server).createTopic(server, "Payroll", 1);
        assertPullDenied(server, as("consumer", "wrong"), GROUP, TOPIC, "check signature failed.");
        assertPullDenied(server, as("stranger"), GROUP, TOPIC, "User:stranger is not found.");
        assertPullDenied(server, as("consumer"), GROUP, forbidden, noPermission("consumer", "Topic:Payroll"));
        assertPullDenied(server, as("consumer"), "Auditors", TOPIC, noPermission("consumer", "Group:Auditors"));
        assertFalse(denials(server).isEmpty(), "the other tests rely on denials in the log");
        assertFalse(server.log().contains("-secret"), server.log());
    }

    private void assertSendDenied(Server server, RPCHook signer, String remark) throws Exception {
        DefaultMQProducer producer = producer(server, signer);
        assertDenied(NO_PERMISSION, remark, () -> producer.send(message(TOPIC, "denied")));
    }

    private void assertPullDenied(Server server, RPCHook signer, String group, String topic, String remark) throws Exception {
        DefaultMQPullConsumer consumer = pullConsumer(server, group, signer);
        MessageQueue queue = new MessageQueue(topic, Admin.of(server).brokerName(), 0);
        assertDenied(NO_PERMISSION, remark, () -> consumer.pull(queue, "*", 0, 1));
    }

    /** The first send creates the topic. A large body is signed after compression. */
    @Test
    void everyKindOfSendNeedsOnlyPub() throws Exception {
        Server server = securedServer();
        DefaultMQProducer producer = producer(server, as("producer"));
        String large = "x".repeat(20_000);
        Message keyed = new Message(TOPIC, "tag", "键", "两本书".getBytes(StandardCharsets.UTF_8));
        producer.send(keyed);
        producer.send(message(TOPIC, large));
        producer.send(List.of(message(TOPIC, "batch 1"), message(TOPIC, "batch 2")));
        producer.sendOneway(message(TOPIC, "oneway"));
        Message delayed = message(TOPIC, "delayed");
        delayed.setDelayTimeLevel(1);
        producer.send(delayed);
        Received received = new Received(subscriber(server));
        received.consumer.start();
        received.awaitAll(List.of("两本书", large, "batch 1", "batch 2", "oneway", "delayed"), SOON);
        received.awaitCommitted(server, TOPIC);
        assertEquals("两本书", text(received.consumer.queryMessage(TOPIC, "键", 1, 0, Long.MAX_VALUE).getMessageList().get(0)));
        assertNoDenial(server);
    }

    /** As in Apache, seeking also needs Get, for the queue's min offset. */
    @Test
    void litePullNeedsOnlySub() throws Exception {
        Server server = serverWithTopic();
        producer(server, as("producer")).send(message(TOPIC, "pulled"));
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(GROUP, as("consumer"));
        introduce(consumer, server, "lite");
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        closing(consumer::shutdown);
        consumer.start();
        MessageQueue queue = new MessageQueue(TOPIC, Admin.of(server).brokerName(), 0);
        consumer.assign(List.of(queue));
        assertEquals("pulled", text(consumer.poll(SOON.toMillis()).get(0)));
        assertNoDenial(server);
        assertDenied(NO_PERMISSION, noPermission("consumer", "Topic:" + TOPIC), () -> consumer.seekToBegin(queue));
    }

    @Test
    void retriesAndDeadLettersNeedOnlySub() throws Exception {
        Server server = serverWithTopic();
        List<Integer> attempts = new CopyOnWriteArrayList<>();
        DefaultMQPushConsumer consumer = subscriber(server);
        consumer.setMaxReconsumeTimes(2);
        consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            attempts.add(batch.get(0).getReconsumeTimes());
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        });
        consumer.start();
        producer(server, as("producer")).send(message(TOPIC, "hopeless"));
        Until.holds("the first attempt", SOON, () -> attempts.size() == 1);
        server.advance("10m");
        awaitStored(server, "%DLQ%" + GROUP, "hopeless");
        assertEquals(List.of(0, 1, 2), attempts);
        assertNoDenial(server);
    }

    /** An ordered consumer locks its queues, and sends a dead letter to its retry topic as a producer. */
    @Test
    void orderedConsumptionNeedsOnlySub() throws Exception {
        Server server = serverWithTopic();
        DefaultMQProducer producer = producer(server, as("producer"));
        for (String body : List.of("first", "hopeless", "last")) {
            producer.send(message(TOPIC, body));
        }
        List<String> attempts = new CopyOnWriteArrayList<>();
        DefaultMQPushConsumer consumer = subscriber(server);
        consumer.setMaxReconsumeTimes(1);
        consumer.registerMessageListener((MessageListenerOrderly) (batch, context) -> {
            attempts.add(text(batch.get(0)));
            context.setSuspendCurrentQueueTimeMillis(10);
            return text(batch.get(0)).equals("hopeless") ? ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT : ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
        Until.holds("the last message is consumed", SOON, () -> attempts.contains("last"));
        assertEquals(List.of("first", "hopeless", "hopeless", "last"), attempts);
        awaitStored(server, "%DLQ%" + GROUP, "hopeless");
        assertNoDenial(server);
    }

    /** The retry is acknowledged under the name of the group's POP retry topic. */
    @Test
    void popWithARetryNeedsOnlySub() throws Exception {
        Assumptions.assumeFalse(Oracle.client4(), "this client has no POP");
        Server server = serverWithTopic();
        Mqadmin.runSigned(server, as("admin"), "setConsumeMode", "-b", server.broker(), "-t", TOPIC, "-g", GROUP, "-m", "POP").says("success");
        List<MessageExt> attempts = new CopyOnWriteArrayList<>();
        DefaultMQPushConsumer consumer = subscriber(server);
        DefaultMQPushConsumer.class.getMethod("setClientRebalance", boolean.class).invoke(consumer, false);
        consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            attempts.addAll(batch);
            return attempts.size() == 1 ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        producer(server, as("producer")).send(message(TOPIC, "popped"));
        Until.holds("the first attempt", SOON, () -> attempts.size() == 1);
        server.advance("10m");
        Until.holds("the retry", SOON, () -> attempts.size() >= 2);
        Until.holds("the retry is acknowledged", SOON, () -> server.get("/api/v1/groups/" + GROUP).contains("\"outstanding\":0"));
        assertNotNull(attempts.get(1).getProperty("POP_CK"));
        assertNoDenial(server);
    }

    @Test
    void transactionsAndTheirChecksNeedOnlyPub() throws Exception {
        Server server = serverWithTopic();
        TransactionMQProducer producer = new TransactionMQProducer(Names.unique("tx"), as("producer"));
        introduce(producer, server, "tx");
        producer.setSendMsgTimeout(10_000);
        // The broker learns of the producer from a heartbeat, and the first one may come before the first send.
        producer.setHeartbeatBrokerInterval(1_000);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object state) {
                return (LocalTransactionState) state;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return text(message).equals("checked") ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.UNKNOW;
            }
        });
        closing(producer::shutdown);
        producer.start();
        producer.sendMessageInTransaction(message(TOPIC, "rolled back"), LocalTransactionState.ROLLBACK_MESSAGE);
        producer.sendMessageInTransaction(message(TOPIC, "committed"), LocalTransactionState.COMMIT_MESSAGE);
        producer.sendMessageInTransaction(message(TOPIC, "checked"), LocalTransactionState.UNKNOW);
        awaitStored(server, TOPIC, "committed", "checked");
        assertEquals(2, Admin.of(server).messages(TOPIC));
        assertNoDenial(server);
    }

    @Test
    void aReplyNeedsPubOnTheReplyTopic() throws Exception {
        Server server = serverWithTopic();
        CompletableFuture<Message> reply = new CompletableFuture<>();
        Received requests = new Received(subscriber(server));
        requests.consumer.start();
        producer(server, as("producer")).request(message(TOPIC, "ping"), (queues, request, id) -> queues.get(0), null, new RequestCallback() {
            @Override
            public void onSuccess(Message message) {
                reply.complete(message);
            }

            @Override
            public void onException(Throwable cause) {
                reply.completeExceptionally(cause);
            }
        }, 2 * SOON.toMillis());
        requests.awaitAll(List.of("ping"), SOON);
        Message pong = MessageUtil.createReplyMessage(requests.messages().get(0), "pong".getBytes(StandardCharsets.UTF_8));
        producer(server, as("replier")).send(pong);
        assertEquals("pong", text(reply.get(SOON.toMillis(), TimeUnit.MILLISECONDS)));
        assertNoDenial(server);
        DefaultMQProducer other = producer(server, as("consumer"));
        assertDenied(NO_PERMISSION, noPermission("consumer", "Topic:DefaultCluster_REPLY_TOPIC"), () -> other.send(pong));
    }

    @Test
    void traceNeedsPubOnTheTraceTopic() throws Exception {
        Server server = serverWithTopic();
        DefaultMQProducer producer = new DefaultMQProducer(Names.unique("pg"), as("tracing-producer"), true, null);
        introduce(producer, server, "p");
        closing(producer::shutdown);
        producer.start();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(GROUP, as("tracing-consumer"), new AllocateMessageQueueAveragely(), true, null);
        introduce(consumer, server, "c");
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(TOPIC, "*");
        closing(consumer::shutdown);
        new Received(consumer);
        consumer.start();
        producer.send(message(TOPIC, "traced"));
        awaitStored(server, "RMQ_SYS_TRACE_TOPIC", "Pub\u0001", "SubBefore\u0001", "SubAfter\u0001");
        assertNoDenial(server);
        DefaultMQProducer other = producer(server, as("producer"));
        assertDenied(NO_PERMISSION, noPermission("producer", "Topic:RMQ_SYS_TRACE_TOPIC"), () -> other.send(message("RMQ_SYS_TRACE_TOPIC", "x")));
    }

    @Test
    void aServerWithoutAclIgnoresCredentials() throws Exception {
        Server server = Server.shared();
        String topic = Admin.of(server).createTopic(server, Names.unique("open"), 1);
        producer(server, as("stranger")).send(message(topic, "signed"));
        DefaultMQPushConsumer consumer = newPushConsumer(server, Names.unique("g"), as("stranger"));
        consumer.subscribe(topic, "*");
        Received received = new Received(consumer);
        consumer.start();
        received.awaitAll(List.of("signed"), SOON);
        assertTrue(received.messages().get(0).getProperties().keySet().stream().noneMatch(List.of("AccessKey", "Signature")::contains));
    }
}
