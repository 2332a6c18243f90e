package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.ProducerBuilder;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The client of 5.x, which speaks gRPC: alone, and with clients of the remoting protocol on the other side. */
class GrpcTest extends ClientTest {
    static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final int IDLE = 10_000;

    private final Server server = Server.shared();

    /** This client is the same beside every version of the other one. */
    @BeforeEach
    void once() {
        Assumptions.assumeTrue(System.getProperty("client.version").startsWith("5."), "this client has no gRPC");
        Assumptions.assumeFalse(server.isApache(), "the stand-in for Apache has no proxy");
    }

    private static ClientConfiguration configuration(Server server, boolean ssl) {
        return ClientConfiguration.newBuilder().setEndpoints(server.grpc()).enableSsl(ssl)
            .setRequestTimeout(Duration.ofSeconds(10)).build();
    }

    /** A producer as the client makes it by default, with TLS. */
    private Producer grpcProducer(Server server, String... topics) throws ClientException {
        return closing(PROVIDER.newProducerBuilder().setClientConfiguration(configuration(server, true)).setTopics(topics).build());
    }

    /** A push consumer whose messages are collected; the function says how each one ends. */
    private PushConsumer consumer(Server server, String group, String topic, Function<MessageView, ConsumeResult> listener)
        throws ClientException {
        return closing(PROVIDER.newPushConsumerBuilder().setClientConfiguration(configuration(server, true)).setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).setMessageListener(listener::apply).build());
    }

    private SimpleConsumer simple(String group, String topic, FilterExpression filter) throws ClientException {
        return closing(PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration(server, false)).setConsumerGroup(group)
            .setAwaitDuration(Duration.ofSeconds(2)).setSubscriptionExpressions(Map.of(topic, filter)).build());
    }

    static MessageBuilder to(String topic, String body) {
        return PROVIDER.newMessageBuilder().setTopic(topic).setBody(body.getBytes(StandardCharsets.UTF_8));
    }

    static String text(MessageView message) {
        ByteBuffer body = message.getBody();
        return StandardCharsets.UTF_8.decode(body).toString();
    }

    /** A message sent by gRPC is consumed by a remoting client, and the reverse, with everything that is on it. */
    @Test
    void bothProtocolsShareTheirMessages() throws Exception {
        String topic = Names.unique("both");
        Received remoting = consume(server, Names.unique("g"), topic, "*");
        List<MessageView> grpc = Collections.synchronizedList(new ArrayList<>());
        consumer(server, Names.unique("g"), topic, message -> {
            grpc.add(message);
            return ConsumeResult.SUCCESS;
        });
        Message sent = to(topic, "by gRPC").setTag("t").setKeys("k1", "k2").addProperty("colour", "red").build();
        String id = grpcProducer(server, topic).send(sent).getMessageId().toString();
        org.apache.rocketmq.common.message.Message other = message(topic, "t", "x".repeat(10_000));
        other.setKeys("k3");
        other.putUserProperty("colour", "blue");
        producer(server).send(other);
        remoting.awaitAll(List.of("by gRPC", "x".repeat(10_000)), SOON);
        Until.holds("both came by gRPC", SOON, () -> grpc.size() == 2);
        MessageExt first = remoting.messages().stream().filter(it -> text(it).equals("by gRPC")).findAny().orElseThrow();
        assertEquals(List.of("t", "k1 k2", "red", id), List.of(first.getTags(), first.getKeys(), first.getUserProperty("colour"), first.getMsgId()));
        MessageView second = grpc.stream().filter(it -> text(it).length() == 10_000).findAny().orElseThrow();
        assertEquals(Optional.of("t"), second.getTag());
        assertEquals(List.of("k3"), List.copyOf(second.getKeys()));
        assertEquals(Map.of("colour", "blue"), second.getProperties());
    }

    /** What fails comes again after the pauses of the group, with its attempts counted, and is a dead letter after the last. */
    @Test
    void failuresAreRetriedUntilTheyAreDead() throws Exception {
        Server own = closing(Server.own());
        String topic = Names.unique("fails");
        String group = Names.unique("g");
        List<Integer> attempts = Collections.synchronizedList(new ArrayList<>());
        consumer(own, group, topic, message -> {
            attempts.add(message.getDeliveryAttempt());
            return ConsumeResult.FAILURE;
        });
        grpcProducer(own, topic).send(to(topic, "never").build());
        Until.holds("it came again after a second", SOON, () -> attempts.size() >= 2);
        own.advance("24h");
        Until.holds("it is dead", SOON, () -> readAll(own, "%DLQ%" + group).equals(Set.of("never")));
        assertEquals(17, attempts.size());
        assertEquals(17, new TreeSet<>(attempts).last());
    }

    /** A new group of the same name inherits no retry, no attempt and no blocked queue. */
    @Test
    void aDeletedGroupStartsAnew() throws Exception {
        Duration hour = Duration.ofHours(1);
        for (boolean ordered : List.of(false, true)) {
            String topic = Names.unique("again");
            String group = Names.unique("g");
            MessageBuilder message = to(topic, "once");
            grpcProducer(server, topic).send((ordered ? message.setMessageGroup("order") : message).build());
            for (int life = 0; life < 2; life++) {
                try (SimpleConsumer consumer = simple(group, topic, FilterExpression.SUB_ALL)) {
                    List<MessageView> got = consumer.receive(32, hour);
                    assertEquals(List.of(1, 1), List.of(got.size(), got.get(0).getDeliveryAttempt()));
                    consumer.changeInvisibleDuration(got.get(0), Duration.ZERO);
                    Until.holds("it came again", SOON, () -> !consumer.receive(32, hour).isEmpty());
                }
                Until.holds("the group is offline", SOON, () -> server.get("/api/v1/groups/" + group).contains("\"online\":false"));
                server.delete("/api/v1/groups/" + group);
            }
        }
    }

    /** Ordered faults strike this client, too: it tries again by itself after what may pass, and can be lied to. */
    @Test
    void faultsStrikeItsCalls() throws Exception {
        Server own = closing(Server.own());
        String topic = Names.unique("faults");
        List<String> bodies = Collections.synchronizedList(new ArrayList<>());
        consumer(own, Names.unique("g"), topic, message -> {
            bodies.add(text(message));
            return ConsumeResult.SUCCESS;
        });
        Producer producer = grpcProducer(own, topic);
        for (String then : List.of("{'code': 'SYSTEM_BUSY'}", "{'close': 'before'}", "{'duplicate': 1}", "{'lose': true}")) {
            String fault = "{'name': 'f', 'at': {'request': 'SEND_MESSAGE'}, 'when': {'times': 1}, 'then': " + then + "}";
            own.post("/api/v1/faults", fault.replace('\'', '"'), 200);
            producer.send(to(topic, then).build());
            assertTrue(own.get("/api/v1/faults").contains("\"hits\":1"), then);
        }
        producer.send(to(topic, "last").build());
        List<String> expected = List.of("last", "{'close': 'before'}", "{'code': 'SYSTEM_BUSY'}", "{'duplicate': 1}", "{'duplicate': 1}");
        Until.holds("consumed are " + expected, SOON, () -> {
            List<String> sorted = new ArrayList<>(bodies);
            Collections.sort(sorted);
            return sorted.equals(expected);
        });
    }

    /** A message group is consumed in order by a group that nobody has configured, with two members. */
    @Test
    void messageGroupsAreInOrder() throws Exception {
        String topic = Names.unique("fifo");
        String group = Names.unique("g");
        Producer producer = grpcProducer(server, topic);
        List<String> bodies = Collections.synchronizedList(new ArrayList<>());
        List<String> expected = new ArrayList<>();
        for (int i = 0; i < 30; i++) {
            expected.add("m" + i);
            producer.send(to(topic, "m" + i).setMessageGroup("order").build());
            if (i == 9) {
                for (int member = 0; member < 2; member++) {
                    consumer(server, group, topic, message -> {
                        bodies.add(text(message));
                        return ConsumeResult.SUCCESS;
                    });
                }
            }
        }
        Until.holds("all came", SOON, () -> bodies.size() == 30);
        assertEquals(expected, bodies);
    }

    /** The accelerator works on the message groups of one queue in parallel, which takes a batch as Apache gives it. */
    @Test
    void inStrictModeMessageGroupsOfOneQueueAreConsumedInParallel() throws Exception {
        Server own = closing(Server.own("--strict"));
        own.put("/api/v1/groups/g", "{\"ordered\":true}");
        own.put("/api/v1/topics/T", "{\"queues\":1,\"message_type\":\"FIFO\"}");
        Producer producer = grpcProducer(own, "T");
        for (String body : List.of("a1", "b1", "a2", "b2", "a3", "b3")) {
            producer.send(to("T", body).setMessageGroup(body.substring(0, 1)).build());
        }
        List<String> bodies = Collections.synchronizedList(new ArrayList<>());
        closing(PROVIDER.newPushConsumerBuilder().setClientConfiguration(configuration(own, true)).setConsumerGroup("g")
            .setSubscriptionExpressions(Map.of("T", FilterExpression.SUB_ALL)).setEnableFifoConsumeAccelerator(true)
            .setMessageListener(message -> {
                if (text(message).equals("a1")) {
                    Until.holds("the other group has passed", SOON, () -> bodies.contains("b3"));
                }
                bodies.add(text(message));
                return ConsumeResult.SUCCESS;
            }).build());
        Until.holds("all came", SOON, () -> bodies.size() == 6);
        assertEquals(List.of("b1", "b2", "b3", "a1", "a2", "a3"), bodies);
    }

    /** In a batch, the later messages would have used up their only attempt too. */
    @Test
    void anOrderedConsumerTakesOnlyTheMessageThatItWorksOn() throws Exception {
        Server own = closing(Server.own());
        own.put("/api/v1/topics/T", "{\"queues\":1,\"message_type\":\"FIFO\"}");
        own.put("/api/v1/groups/g", "{\"ordered\":true,\"retries\":0}");
        Producer producer = grpcProducer(own, "T");
        for (String body : List.of("first", "second")) {
            producer.send(to("T", body).setKeys(body).setMessageGroup("order").build());
        }
        List<String> lists = Collections.synchronizedList(new ArrayList<>());
        consumer(own, "g", "T", message -> {
            lists.add(own.get("/api/v1/topics/T/messages?key=second"));
            return ConsumeResult.SUCCESS;
        });
        Until.holds("both came", SOON, () -> lists.size() == 2);
        assertTrue(lists.get(0).contains("\"state\":\"stored\""), lists.get(0));
    }

    /** A seed, the HTTP API and a resend put a message group where the producer does. */
    @Test
    void aMessageGroupKeepsItsQueue() throws Exception {
        Server own = closing(Server.own());
        own.post("/api/v1/seed", "{\"groups\":[{\"name\":\"g\",\"retries\":0}],"
            + "\"messages\":[{\"topic\":\"T\",\"body\":\"seeded\",\"grpc_message_group\":\"order-42\"}]}", 200);
        own.post("/api/v1/messages", "{\"topic\":\"T\",\"body\":\"posted\",\"grpc_message_group\":\"order-42\"}", 200);
        grpcProducer(own, "T").send(to("T", "produced").setMessageGroup("order-42").build());
        List<String> bodies = Collections.synchronizedList(new ArrayList<>());
        consumer(own, "g", "T", message -> {
            bodies.add(text(message));
            return bodies.size() <= 3 ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
        });
        Until.holds("all are dead", SOON, () -> readAll(own, "%DLQ%g").size() == 3);
        own.post("/api/v1/dead-letters/g/resend", "{}", 200);
        Until.holds("all came twice", SOON, () -> bodies.size() == 6);
        assertEquals(List.of("seeded", "posted", "produced", "seeded", "posted", "produced"), bodies);
        String listed = own.get("/api/v1/topics/T/messages");
        assertEquals(6, listed.split("\"queue_id\":3,", -1).length - 1, listed);
    }

    /** A consumer that started before its topic had message groups leaves the retries to the server. */
    @Test
    void anAdvanceTakesAnOrderedMessageThroughItsRetries() throws Exception {
        Server own = closing(Server.own());
        List<String> bodies = Collections.synchronizedList(new ArrayList<>());
        consumer(own, "g", "T", message -> {
            bodies.add(text(message));
            return text(message).equals("never") ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
        });
        Producer producer = grpcProducer(own, "T");
        for (String body : List.of("never", "behind")) {
            producer.send(to("T", body).setMessageGroup("order").build());
        }
        Until.holds("it came", SOON, () -> !bodies.isEmpty());
        own.advance("24h");
        Until.holds("the next one came", SOON, () -> bodies.contains("behind"));
        assertEquals(Set.of("never"), readAll(own, "%DLQ%g"));
        assertEquals(17, bodies.indexOf("behind"));
    }

    /** A message with a delivery time comes then, not before and hardly after. */
    @Test
    void timedMessagesComeInTime() throws Exception {
        String topic = Names.unique("timed");
        List<Long> late = Collections.synchronizedList(new ArrayList<>());
        consumer(server, Names.unique("g"), topic, message -> {
            late.add(System.currentTimeMillis() - message.getDeliveryTimestamp().orElseThrow());
            return ConsumeResult.SUCCESS;
        });
        Producer producer = grpcProducer(server, topic);
        for (int i = 1; i <= 5; i++) {
            producer.send(to(topic, "m" + i).setDeliveryTimestamp(System.currentTimeMillis() + i * 300).build());
        }
        Until.holds("all came", SOON, () -> late.size() == 5);
        assertTrue(late.stream().allMatch(it -> it >= -5 && it < 5_000), late.toString());
    }

    private Producer transactional(Server server, String topic, Function<MessageView, TransactionResolution> checker) throws ClientException {
        ProducerBuilder builder = PROVIDER.newProducerBuilder().setClientConfiguration(configuration(server, true));
        return closing(builder.setTopics(topic).setTransactionChecker(checker::apply).build());
    }

    /** Committed messages come and others do not; about a transaction that its producer left open another one is asked. */
    @Test
    void transactionsAreDecided() throws Exception {
        String topic = Names.unique("tx");
        Set<String> bodies = Collections.synchronizedSet(new HashSet<>());
        consumer(server, Names.unique("g"), topic, message -> {
            bodies.add(text(message));
            return ConsumeResult.SUCCESS;
        });
        Producer producer = transactional(server, topic, message -> TransactionResolution.UNKNOWN);
        Transaction yes = producer.beginTransaction();
        producer.send(to(topic, "yes").build(), yes);
        Transaction no = producer.beginTransaction();
        producer.send(to(topic, "no").build(), no);
        producer.send(to(topic, "orphan").build(), producer.beginTransaction());
        yes.commit();
        no.rollback();
        Until.holds("what is committed comes", SOON, () -> bodies.equals(Set.of("yes")));
        producer.close();
        transactional(server, topic, message -> text(message).equals("orphan") ? TransactionResolution.COMMIT : TransactionResolution.ROLLBACK);
        Until.holds("another producer has decided", SOON.plusSeconds(15), () -> bodies.equals(Set.of("yes", "orphan")));
    }

    /** A producer that reports after its checker succeeds if it agrees with the checker, and gets an error if not. */
    @Test
    void aLateDecisionMustAgreeWithTheChecker() throws Exception {
        Server own = closing(Server.own());
        String topic = Names.unique("late");
        Producer producer = transactional(own, topic,
            message -> text(message).startsWith("yes") ? TransactionResolution.COMMIT : TransactionResolution.ROLLBACK);
        Map<String, Transaction> open = new HashMap<>();
        for (String body : List.of("yes", "yes too", "no", "no too")) {
            open.put(body, producer.beginTransaction());
            producer.send(to(topic, body).build(), open.get(body));
        }
        own.advance("1m");
        Until.holds("the checker has decided all", Duration.ofSeconds(60),
            () -> own.get("/api/v1/transactions").contains("\"total\":0"));
        open.get("yes").commit();
        open.get("no").rollback();
        String committed = assertThrows(ClientException.class, () -> open.get("yes too").rollback()).getMessage();
        assertTrue(committed.contains("was already committed and cannot be rolled back"), committed);
        String rolledBack = assertThrows(ClientException.class, () -> open.get("no too").commit()).getMessage();
        assertTrue(rolledBack.contains("was already rolled back and cannot be committed"), rolledBack);
        assertEquals(Set.of("yes", "yes too"), readAll(own, topic));
    }

    /** Filters by tag and by SQL, batches, a longer time for a message, and a message that is left alone. */
    @Test
    void simpleConsumersReceiveWhatTheyAskFor() throws Exception {
        String topic = Names.unique("simple");
        SimpleConsumer byTag = simple(Names.unique("g"), topic, new FilterExpression("a || b", FilterExpressionType.TAG));
        SimpleConsumer bySql = simple(Names.unique("g"), topic, new FilterExpression("price > 5", FilterExpressionType.SQL92));
        Producer producer = grpcProducer(server, topic);
        for (int i = 0; i < 9; i++) {
            producer.send(to(topic, "m" + i).setTag(List.of("a", "b", "c").get(i % 3)).addProperty("price", "" + i).build());
        }
        Set<String> tagged = new HashSet<>();
        Set<String> dear = new HashSet<>();
        Until.holds("each has its messages", SOON, () -> {
            for (MessageView message : byTag.receive(4, Duration.ofSeconds(30))) {
                assertTrue(tagged.add(text(message)), "none twice");
                byTag.changeInvisibleDuration(message, Duration.ofSeconds(60));
                byTag.ack(message);
            }
            for (MessageView message : bySql.receive(32, Duration.ofSeconds(30))) {
                assertTrue(dear.add(text(message)), "none twice");
                bySql.ack(message);
            }
            return tagged.size() == 6 && dear.size() == 3;
        });
        assertEquals(Set.of("m6", "m7", "m8"), dear);
        assertEquals(List.of(), byTag.receive(32, Duration.ofSeconds(30)));
    }

    /** A consumer may work on a message for as long as it likes; when it dies the next one gets the message at once. */
    @Test
    void aMessageIsKeptForWhoWorksOnIt() throws Exception {
        Server own = closing(Server.own());
        String topic = Names.unique("long");
        String group = Names.unique("g");
        CountDownLatch done = new CountDownLatch(1);
        AtomicInteger deliveries = new AtomicInteger();
        PushConsumer slow = consumer(own, group, topic, message -> {
            deliveries.incrementAndGet();
            try {
                done.await();
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
            return ConsumeResult.SUCCESS;
        });
        grpcProducer(own, topic).send(to(topic, "work").build());
        Until.holds("it came", SOON, () -> deliveries.get() == 1);
        own.advance("3m");
        assertEquals(1, deliveries.get(), "after three minutes of work it has not come again");
        done.countDown();
        Until.holds("it is consumed", SOON, () -> {
            var stats = Admin.of(own).api.examineConsumeStats(group, topic);
            return stats.getOffsetTable().values().stream().mapToLong(it -> it.getConsumerOffset()).sum() == 1;
        });
        assertEquals(1, deliveries.get());
        slow.close();
    }

    /** A group may have members of both protocols, who share the messages: each comes to one of them, once. */
    @Test
    void aGroupOfBothProtocols() throws Exception {
        String topic = Admin.of(server).createTopic(server, Names.unique("mixed"), 4);
        String group = Names.unique("g");
        List<String> grpc = Collections.synchronizedList(new ArrayList<>());
        consumer(server, group, topic, message -> {
            grpc.add(text(message));
            return ConsumeResult.SUCCESS;
        });
        Received remoting = consume(server, group, topic, "*");
        Until.holds("each has two queues", SOON.plusSeconds(21), () -> remoting.queues(topic).size() == 2);
        List<String> bodies = new ArrayList<>();
        DefaultMQProducer producer = producer(server);
        for (int i = 0; i < 40; i++) {
            bodies.add("m" + i);
            producer.send(message(topic, "m" + i));
        }
        Until.holds("all came", SOON, () -> grpc.size() + remoting.bodies().size() >= 40);
        assertEquals(20, grpc.size());
        List<String> all = new ArrayList<>(remoting.bodies());
        all.addAll(grpc);
        assertEquals(new TreeSet<>(bodies), new TreeSet<>(all));
        assertEquals(40, all.size(), "none twice");
    }

    /** A topic that is deleted under its clients appears again with the next message, and they get it. */
    @Test
    void aDeletedTopicLeavesNobodyHanging() throws Exception {
        String topic = Names.unique("deleted");
        List<String> bodies = Collections.synchronizedList(new ArrayList<>());
        consumer(server, Names.unique("g"), topic, message -> {
            bodies.add(text(message));
            return ConsumeResult.SUCCESS;
        });
        Producer producer = grpcProducer(server, topic);
        producer.send(to(topic, "before").build());
        Until.holds("it came", SOON, () -> bodies.size() == 1);
        Mqadmin.run(server, "deleteTopic", "-c", "DefaultCluster", "-t", topic);
        Until.holds("the next one came", SOON.plusSeconds(20), () -> {
            producer.send(to(topic, "after").build());
            return bodies.contains("after");
        });
    }

    /** Administrators see who is connected, and can have a consumer take one message now. */
    @Test
    void administratorsSeeTheClients() throws Exception {
        String topic = Names.unique("seen");
        String group = Names.unique("g");
        List<String> bodies = Collections.synchronizedList(new ArrayList<>());
        consumer(server, group, topic, message -> {
            bodies.add(text(message));
            return ConsumeResult.SUCCESS;
        });
        String id = grpcProducer(server, topic).send(to(topic, "look").build()).getMessageId().toString();
        Until.holds("it came", SOON, () -> bodies.size() == 1);
        var api = Admin.of(server).api;
        var connected = api.examineConsumerConnectionInfo(group).getConnectionSet().iterator().next();
        assertEquals("JAVA", connected.getLanguage().name());
        String version = org.apache.rocketmq.client.java.misc.MetadataUtils.getVersion();
        assertEquals("V" + version.replace('.', '_'), org.apache.rocketmq.common.MQVersion.getVersionDesc(connected.getVersion()));
        assertEquals(1, api.examineProducerConnectionInfo(topic, topic).getConnectionSet().size());
        assertEquals("CR_SUCCESS", api.consumeMessageDirectly(group, connected.getClientId(), topic, id).getConsumeResult().name());
        assertEquals(2, bodies.size());
        assertTrue(api.getConsumerRunningInfo(group, connected.getClientId(), false).getSubscriptionSet().stream()
            .anyMatch(it -> it.getTopic().equals(topic)));
    }

    /** A topic that was given a type refuses others, and says which attribute decides. */
    @Test
    void typesOfTopicsCount() throws Exception {
        String topic = Names.unique("typed");
        Mqadmin.run(server, "updateTopic", "-b", server.broker(), "-t", topic, "-a", "+message.type=FIFO");
        Exception refused = assertThrows(Exception.class, () -> grpcProducer(server).send(to(topic, "no group").build()));
        assertTrue(refused.getMessage().contains("type not match"), refused.toString());
        grpcProducer(server).send(to(topic, "grouped").setMessageGroup("g").build());
    }

    /** Clients outlive the server: whatever was acknowledged before a kill comes after it. */
    @Test
    void clientsOutliveTheServer() throws Exception {
        Server own = closing(Server.own());
        String topic = Names.unique("again");
        Set<String> bodies = Collections.synchronizedSet(new HashSet<>());
        consumer(own, Names.unique("g"), topic, message -> {
            bodies.add(text(message));
            return ConsumeResult.SUCCESS;
        });
        Producer producer = grpcProducer(own, topic);
        Set<String> acknowledged = new HashSet<>();
        for (int round = 0; round < 3; round++) {
            for (int i = 0; i < 50; i++) {
                String body = round + "/" + i;
                producer.send(to(topic, body).build());
                acknowledged.add(body);
            }
            if (round < 2) {
                own.kill9();
                own.startAgain();
                Until.holds("the producer sends again", SOON, () -> producer.send(to(topic, "probe").build()) != null);
            }
        }
        Until.holds("all came", SOON, () -> bodies.containsAll(acknowledged));
    }

    /** A server that forgets everything between two messages goes unnoticed: each of them comes, and comes once. */
    @Test
    void consumersGoOnAfterAReset() throws Exception {
        Server own = closing(Server.own());
        String topic = Names.unique("reset");
        List<String> bodies = Collections.synchronizedList(new ArrayList<>());
        consumer(own, Names.unique("g"), topic, message -> {
            bodies.add(text(message));
            return ConsumeResult.SUCCESS;
        });
        Producer producer = grpcProducer(own, topic);
        List<String> wanted = new ArrayList<>();
        for (int round = 0; round < 12; round++) {
            wanted.add("round " + round);
            producer.send(to(topic, "round " + round).build());
            Until.holds("exactly " + wanted, SOON, () -> List.copyOf(bodies).equals(wanted));
            own.post("/api/v1/reset", "{}", 200);
        }
    }

    /** The same holds when the reset deletes the log of a temporary store. */
    @Test
    void consumersGoOnAfterTheLogIsFreed() throws Exception {
        Server own = closing(Server.ephemeral());
        String topic = Names.unique("freed");
        List<String> bodies = Collections.synchronizedList(new ArrayList<>());
        consumer(own, Names.unique("g"), topic, message -> {
            bodies.add(text(message));
            return ConsumeResult.SUCCESS;
        });
        Producer producer = grpcProducer(own, topic);
        var ballast = producer(own);
        List<String> wanted = new ArrayList<>();
        for (int round = 0; round < 3; round++) {
            freeLog(own, ballast, "/api/v1/reset", "{}");
            wanted.add("round " + round);
            producer.send(to(topic, "round " + round).build());
            Until.holds("exactly " + wanted, SOON, () -> List.copyOf(bodies).equals(wanted));
        }
    }

    /** Clients do not notice ten thousand connections that have only said that they speak HTTP/2; each costs a bounded bit of memory. */
    @Test
    void tenThousandIdleConnections() throws Exception {
        Server own = closing(Server.own());
        String topic = Names.unique("crowd");
        Producer producer = grpcProducer(own, topic);
        producer.send(to(topic, "before").build());
        long before = own.anonymousBytes();
        String[] address = own.grpc().split(":");
        byte[] settings = {0, 0, 0, 4, 0, 0, 0, 0, 0};
        for (int i = 0; i < IDLE; i++) {
            SocketChannel channel = closing(SocketChannel.open(new InetSocketAddress(address[0], Integer.parseInt(address[1]))));
            channel.write(ByteBuffer.wrap("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".getBytes(StandardCharsets.UTF_8)));
            channel.write(ByteBuffer.wrap(settings));
        }
        producer.send(to(topic, "among them").build());
        grpcProducer(own, topic).send(to(topic, "newcomer").build());
        long each = (own.anonymousBytes() - before) / IDLE;
        assertTrue(each < 40 * 1024, each + " bytes per connection");
    }
}
