package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** What the server tells about clients that use it wrongly, and that it tells nothing about those that do not. */
class DoctorTest extends ClientTest {
    /** One server for each test, because a finding may be about any client. */
    private Server server;

    @BeforeEach
    void start() {
        server = closing(Server.own());
        server.needsWeb();
    }

    private void finds(String kind, String text) {
        finds(server, kind, text);
    }

    /** Waits until a finding of this kind has the text. */
    static void finds(Server server, String kind, String text) {
        Until.holds("the doctor finds " + kind + " with " + text, SOON, () -> {
            // With little patience, or what stands still would take a minute.
            for (String finding : server.get("/api/v1/doctor?patience=2s").split("\\{\"id\":")) {
                if (finding.startsWith("\"" + kind + "\"") && finding.replace("\\\"", "'").contains(text)) {
                    return true;
                }
            }
            throw new IllegalStateException(server.get("/api/v1/doctor"));
        });
    }

    /** A producer and a consumer that fit together are no case for the doctor, at work or done. */
    @Test
    void allIsWell() throws Exception {
        String topic = Admin.of(server).createTopic(server, "orders", 4);
        Received received = consume(server, "billing", topic, "paid || shipped");
        DefaultMQProducer producer = producer(server);
        for (String tag : List.of("paid", "shipped")) {
            producer.send(message(topic, tag, tag));
        }
        received.awaitAll(List.of("paid", "shipped"), SOON);
        assertEquals("{\"findings\":[]}", server.get("/api/v1/doctor"));
        received.awaitCommitted(server, topic);
        assertEquals("{\"findings\":[]}", server.get("/api/v1/doctor"));
    }

    /** A disabled group and an unreadable topic fail silently in the client, and a read-only topic fails without a request. */
    @Test
    void permissions() throws Exception {
        for (String topic : List.of("orders", "hidden", "closed")) {
            Admin.of(server).createTopic(server, topic, 1);
        }
        server.put("/api/v1/groups/billing", "{\"enabled\":false}");
        server.put("/api/v1/topics/hidden", "{\"readable\":false}");
        server.put("/api/v1/topics/closed", "{\"writable\":false}");
        consume(server, "billing", "orders", "*");
        consume(server, "audit", "hidden", "*");
        assertThrows(Exception.class, () -> producer(server).send(message("closed", "1")));
        finds("consumption-forbidden", "group 'billing' is disabled");
        finds("consumption-forbidden", "group 'audit' subscribes to topic 'hidden', which is not readable");
        finds("topic-permission-limited", "topic 'closed' is not writable");
    }

    /** The broker does not know that its routes are read-only. */
    @Test
    void aWipedWritePermission() throws Exception {
        Admin.of(server).createTopic(server, "orders", 1);
        String name = Admin.of(server).brokerName();
        Mqadmin.run(server, "wipeWritePerm", "-b", name).says("OK");
        assertThrows(Exception.class, () -> producer(server).send(message("orders", "1")));
        finds("broker-permission-limited", "made routes of broker '" + name + "' read-only");
        Mqadmin.run(server, "addWritePerm", "-b", name).says("OK");
        producer(server).send(message("orders", "2"));
        assertFalse(server.get("/api/v1/doctor").contains("broker-permission-limited"));
    }

    /** Two applications in one group. */
    @Test
    void membersThatDiffer() throws Exception {
        String topic = Admin.of(server).createTopic(server, "orders", 4);
        consume(server, "billing", topic, "paid");
        consume(server, "billing", topic, "shipped");
        finds("subscriptions-differ", "subscribes to orders (paid) and ");
    }

    /** A consumer whose topic, and one whose tag, is not spelt as the producer spells it. */
    @Test
    void misspeltNames() throws Exception {
        DefaultMQProducer producer = producer(server);
        producer.send(message("orders", "paid", "1"));
        producer.send(message("refunds", "cancelled", "2"));
        consume(server, "billing", "ordres", "*");
        consume(server, "support", "refunds", "canceled");
        finds("misspelt-topic", "topic 'orders' has messages and no consumer");
        finds("misspelt-filter", "the producer sets 'cancelled'");
    }

    /** A 4.x client at the gRPC port, and a 5.x client at the NameServer's, which begins with TLS. */
    @Test
    void wrongPorts() throws Exception {
        DefaultMQProducer lost = newProducer(server);
        lost.setNamesrvAddr(server.grpc());
        lost.start();
        assertThrows(Exception.class, () -> lost.send(message("orders", "1")));
        finds("wrong-port", "a remoting client looking for the NameServer connected to the gRPC port");
        ClientConfiguration wrong = ClientConfiguration.newBuilder().setEndpoints(server.namesrv())
            .setRequestTimeout(Duration.ofSeconds(2)).build();
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        assertThrows(Exception.class,
            () -> provider.newProducerBuilder().setClientConfiguration(wrong).setTopics("orders").build());
        finds("wrong-port", "a gRPC client (HTTP/2) connected to the NameServer port");
    }

    /** A message that fails each time, and then is a dead letter. */
    @Test
    void failures() throws Exception {
        String topic = Admin.of(server).createTopic(server, "orders", 1);
        DefaultMQPushConsumer consumer = newPushConsumer(server, "billing");
        consumer.subscribe(topic, "*");
        consumer.setMaxReconsumeTimes(3);
        consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) -> ConsumeConcurrentlyStatus.RECONSUME_LATER);
        consumer.start();
        producer(server).send(message(topic, "hopeless"));
        String retried = "{\"topic\":\"orders\",\"group\":\"billing\",\"state\":\"retried\",\"timeout\":\"15s\"}";
        server.post("/api/v1/await", retried, 200);
        String next = "{\"advance_to_next\":\"retry\"}";
        server.post("/api/v1/clock", next, 200);
        server.post("/api/v1/clock", next, 200);
        finds("retries-fail", "'billing' has failed 3 times");
        server.post("/api/v1/clock", next, 200);
        finds("dead-letters", "'billing' has 1 message in its dead-letter queue");
    }

    /** A transaction whose producer has gone without a decision. */
    @Test
    void openTransaction() throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer("shop");
        introduce(producer, server, "tx");
        producer.setTransactionListener(new Undecided());
        producer.start();
        producer.sendMessageInTransaction(message("orders", "half"), null);
        producer.shutdown();
        finds("transaction-without-producer", "producer group 'shop' has not committed or rolled back");
    }

    /** Members that do not want the same of their group, and more of them than there are queues. */
    @Test
    void membersThatDoNotFit() throws Exception {
        String topic = Admin.of(server).createTopic(server, "orders", 1);
        consume(server, "billing", topic, "*");
        DefaultMQPushConsumer all = newPushConsumer(server, "billing");
        // The enum has moved to another package in 5.x.
        all.setMessageModel(Enum.valueOf(all.getMessageModel().getDeclaringClass(), "BROADCASTING"));
        all.subscribe(topic, "*");
        new Received(all);
        all.start();
        finds("message-models-differ", "uses BROADCASTING");
        consume(server, "support", topic, "*");
        consume(server, "support", topic, "*");
        finds("idle-consumers", "'support' has 2 consumers, but topic 'orders' has only 1 queue, so 1 consumer is idle");
    }

    /** Topics of which one side is missing, and a group that went before it had finished. */
    @Test
    void oneSideIsMissing() throws Exception {
        DefaultMQProducer producer = producer(server);
        producer.send(message("orders", "paid", "1"));
        finds("unread-topic", "'orders' has 1 message that no consumer group has read yet");
        consume(server, "support", "complaints", "*");
        finds("empty-topic", "'support' subscribes to topic 'complaints', which has not received a message yet");
        consume(server, "billing", "orders", "refunded");
        finds("filter-without-match", "tags found: 'paid'");
        Received received = consume(server, "shipping", "orders", "*");
        received.awaitAll(List.of("1"), SOON);
        received.awaitCommitted(server, "orders");
        received.consumer.shutdown();
        producer.send(message("orders", "paid", "2"));
        finds("unfinished-messages", "'shipping' has no consumer online; pending: 1 message");
    }

    /** A message that could hardly be longer. */
    @Test
    void aLargeMessage() throws Exception {
        DefaultMQProducer producer = newProducer(server);
        producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE);
        producer.start();
        producer.send(message("orders", "x".repeat(3_900_000)));
        finds("message-near-limit", "the limit of 4194304 (maxMessageSize)");
    }

    /** A producer of transactions that was asked and does not answer. */
    @Test
    void aSilentProducer() throws Exception {
        CountDownLatch mayAnswer = new CountDownLatch(1);
        TransactionMQProducer producer = new TransactionMQProducer("shop");
        introduce(producer, server, "tx");
        closing(producer::shutdown);
        closing(mayAnswer::countDown);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object state) {
                return LocalTransactionState.UNKNOW;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                try {
                    mayAnswer.await();
                } catch (InterruptedException e) {
                    Thread.currentThread().interrupt();
                }
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        producer.sendMessageInTransaction(message("orders", "half"), null);
        finds("transaction-check-unanswered", "has not responded to a transaction check");
    }

    /** A 5.x client that sends what the topic is not made for. */
    @Test
    void aTypeThatApacheWants() throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(server.grpc()).build();
        Producer producer = closing(provider.newProducerBuilder().setClientConfiguration(configuration).setTopics("orders").build());
        producer.send(provider.newMessageBuilder().setTopic("orders").setMessageGroup("42").setBody(new byte[] {'1'}).build());
        finds("topic-needs-type", "FIFO messages to topic 'orders'");
    }

    /** A filter that works here, and with Apache only if a key is set. */
    @Test
    void whatApacheRefuses() throws Exception {
        String topic = Admin.of(server).createTopic(server, "orders", 1);
        DefaultMQPushConsumer consumer = newPushConsumer(server, "billing");
        consumer.subscribe(topic, MessageSelector.bySql("amount > 10"));
        new Received(consumer);
        consumer.start();
        finds("sql-filter-needs-key", "'billing' filters topic 'orders' with SQL92");
    }

    /** Consumers that do not get on: one hangs, one is suspended, and an orderly one fails again and again. */
    @Test
    void standstill() throws Exception {
        CountDownLatch mayEnd = new CountDownLatch(1);
        for (String topic : List.of("hanging", "suspended", "ordered")) {
            Admin.of(server).createTopic(server, topic, 1);
        }
        DefaultMQPushConsumer hanging = newPushConsumer(server, "hanging");
        closing(mayEnd::countDown);
        hanging.subscribe("hanging", "*");
        hanging.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            try {
                mayEnd.await();
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        hanging.start();
        DefaultMQPushConsumer orderly = newPushConsumer(server, "ordered");
        orderly.subscribe("ordered", "*");
        orderly.registerMessageListener((MessageListenerOrderly) (batch, context) -> ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
        orderly.start();
        Received received = consume(server, "suspended", "suspended", "*");
        received.consumer.setPullBatchSize(1);
        DefaultMQProducer producer = producer(server);
        for (String topic : List.of("hanging", "suspended", "ordered")) {
            producer.send(message(topic, "1"));
        }
        received.awaitAll(List.of("1"), SOON);
        received.awaitCommitted(server, "suspended");
        received.consumer.suspend();
        // If the client has already sent its next pull, that brings one of these.
        producer.send(message("suspended", "2"));
        producer.send(message("suspended", "3"));
        finds("consumer-stands-still", "'hanging' has been stuck at offset 0 in queue 0");
        finds("ordered-queue-blocked", "'ordered' has been blocked at offset 0 in queue 0");
        finds("queue-without-consumer", "no consumer in group 'suspended' (1 online) has read queue 0");
    }

    /** Two processes that take each other for themselves, as containers do that share an address and a process id. */
    @Test
    void oneNameForTwo() throws Exception {
        String topic = Admin.of(server).createTopic(server, "orders", 2);
        for (int i = 0; i < 2; i++) {
            Peer peer = closing(Peer.start(Map.of("rocketmq.client.name", "same"), "consume", server.namesrv(), "billing", topic));
            peer.awaitLine("started");
        }
        finds("client-id-shared", "two consumers in group 'billing' share the client ID ");
    }

    /** Offsets that lead nowhere, and messages that were there before their group. */
    @Test
    void offsetsThatMiss() throws Exception {
        // Nothing counts as recent, as on a topic whose first messages are no longer in memory.
        server = closing(Server.own("--set", "accessMessageInMemoryMaxRatio=0"));
        String topic = Admin.of(server).createTopic(server, "orders", 1);
        DefaultMQProducer producer = producer(server);
        producer.send(message(topic, "1"));
        producer.send(message(topic, "2"));
        DefaultMQPushConsumer late = newPushConsumer(server, "late");
        late.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_LAST_OFFSET);
        late.subscribe(topic, "*");
        new Received(late);
        late.start();
        finds("messages-before-group", "'late' started at the latest offset of topic 'orders' and skipped 2 messages");
        DefaultMQPullConsumer consumer = pullConsumer(server, "billing");
        MessageQueue queue = consumer.fetchSubscribeMessageQueues(topic).iterator().next();
        consumer.pull(queue, "*", 0, 1);
        consumer.getOffsetStore().updateConsumeOffsetToBroker(queue, 100, false);
        finds("offset-outside-queue", "'billing' has committed offset 100 in queue 0 of topic 'orders', but the max offset is 2");
        assertEquals(2, consumer.pull(queue, "*", 100, 1).getNextBeginOffset());
        finds("stale-consumer-offset", "'billing' asked for offset 100 in queue 0 of topic 'orders', where the max offset was 2");
    }

    /** A producer that never decides, asked as often as it may be. */
    @Test
    void transactionThatIsGivenUp() throws Exception {
        server = closing(Server.own("--set", "transactionCheckMax=1"));
        TransactionMQProducer producer = new TransactionMQProducer("shop");
        introduce(producer, server, "tx");
        closing(producer::shutdown);
        producer.setTransactionListener(new Undecided());
        producer.start();
        producer.sendMessageInTransaction(message("orders", "half"), null);
        Until.holds("the transaction is given up", SOON.multipliedBy(2), () -> {
            server.advance("1m");
            return server.get("/api/v1/transactions").contains("\"total\":0");
        });
        finds("transaction-given-up", "the broker moved 1 message to topic");
    }

    /** A producer whose clock is ahead. */
    @Test
    void aClockThatIsAhead() throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("hasty", new RPCHook() {
            @Override
            public void doBeforeRequest(String address, RemotingCommand request) {
                Object header = request.readCustomHeader();
                if (header != null && header.getClass().getSimpleName().equals("SendMessageRequestHeaderV2")) {
                    try {
                        // The time at which the message was made; the class has moved to another package in 5.x.
                        header.getClass().getMethod("setG", Long.class).invoke(header, System.currentTimeMillis() + 60_000);
                    } catch (ReflectiveOperationException e) {
                        throw new IllegalStateException(e);
                    }
                }
            }

            @Override
            public void doAfterResponse(String address, RemotingCommand request, RemotingCommand response) {
            }
        });
        introduce(producer, server, "p");
        closing(producer::shutdown);
        producer.start();
        producer.send(message("orders", "1"));
        finds("client-clock-ahead", "sent a message to topic 'orders' with a born time 1m in the future");
    }

    /** Leaves every transaction open. */
    private static final class Undecided implements TransactionListener {
        @Override
        public LocalTransactionState executeLocalTransaction(Message message, Object state) {
            return LocalTransactionState.UNKNOW;
        }

        @Override
        public LocalTransactionState checkLocalTransaction(MessageExt message) {
            return LocalTransactionState.UNKNOW;
        }
    }
}
