package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.junit.jupiter.api.Test;

/** What a test may ask the server to wait for, instead of sleeping: messages, what became of them, and that all work is done. */
class WaitingTest extends ClientTest {
    private final Server server = Server.shared();

    private static String json(String text) {
        return text.replace('\'', '"');
    }

    /** A message is there when the answer comes, and has been consumed when that was asked for. */
    @Test
    void untilAMessageIsConsumed() throws Exception {
        server.needsWeb();
        String topic = Admin.of(server).createTopic(server, Names.unique("awaited"), 4);
        String group = Names.unique("g");
        CountDownLatch mayEnd = new CountDownLatch(1);
        DefaultMQPushConsumer consumer = newPushConsumer(server, group);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            try {
                mayEnd.await();
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        Message message = message(topic, "paid", "hello");
        message.setKeys("42");
        producer(server).send(message);
        String asked = json("'topic': '" + topic + "', 'key': '42', 'group': '" + group + "'");
        String delivered = server.post("/api/v1/await", "{" + asked + json(", 'state': 'delivered'}"), 200);
        assertTrue(delivered.contains(json("'body':'hello'")) && delivered.contains(json("'tag':'paid'")), delivered);
        String open = server.post("/api/v1/await", "{" + asked + json(", 'state': 'consumed', 'timeout': '300ms'}"), 408);
        assertTrue(open.contains("timed out after 300ms with 0 of 1 matching messages") && open.contains("is currently delivered"), open);
        String busy = server.post("/api/v1/idle", json("{'group': '" + group + "', 'timeout': '300ms'}"), 408);
        assertTrue(busy.contains(group + "\\\" has not finished 1 message, 1 in flight"), busy);
        mayEnd.countDown();
        server.post("/api/v1/await", "{" + asked + json(", 'state': 'consumed'}"), 200);
        String idle = server.post("/api/v1/idle", json("{'group': '" + group + "'}"), 200);
        assertEquals(json("{'groups':['" + group + "']}"), idle);
    }

    /** The work of a group is done when its retries are, which the clock brings at once. */
    @Test
    void untilRetriesAreDone() throws Exception {
        Server own = closing(Server.own());
        own.needsWeb();
        String topic = Admin.of(own).createTopic(own, Names.unique("retried"), 4);
        String group = Names.unique("g");
        AtomicInteger attempts = new AtomicInteger();
        DefaultMQPushConsumer consumer = newPushConsumer(own, group);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) ->
            attempts.incrementAndGet() < 3 ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS);
        consumer.start();
        producer(own).send(message(topic, "stubborn"));
        String of = json("{'topic': '" + topic + "', 'group': '" + group + "', ");
        own.post("/api/v1/await", of + json("'state': 'retried'}"), 200);
        String waits = own.post("/api/v1/idle", json("{'group': '" + group + "', 'timeout': '200ms'}"), 408);
        assertTrue(waits.contains("1 scheduled for retry"), waits);
        own.post("/api/v1/clock", json("{'advance_to_next': 'retry'}"), 200);
        own.post("/api/v1/clock", json("{'advance_to_next': 'retry'}"), 200);
        String nothing = own.post("/api/v1/clock", json("{'advance_to_next': 'any'}"), 409);
        assertTrue(nothing.contains("nothing is scheduled"), nothing);
        own.post("/api/v1/await", of + json("'state': 'consumed', 'timeout': '3s'}"), 200);
        assertEquals(3, attempts.get());
        own.post("/api/v1/idle", json("{'group': '" + group + "'}"), 200);
    }

    /** Who waits in vain learns what came instead; a field that is misspelt is refused. */
    @Test
    void whatCameInstead() throws Exception {
        server.needsWeb();
        String topic = Admin.of(server).createTopic(server, Names.unique("instead"), 4);
        producer(server).send(message(topic, "other", "x"));
        String vain = server.post("/api/v1/await", json("{'topic': '" + topic + "', 'tag': 'paid', 'timeout': '50ms'}"), 408);
        assertTrue(vain.contains("its tag is \\\"other\\\", not \\\"paid\\\""), vain);
        String absent = server.post("/api/v1/await", json("{'topic': 'nowhere', 'timeout': '50ms'}"), 408);
        assertTrue(absent.contains("topic \\\"nowhere\\\" does not exist"), absent);
        String misspelt = server.post("/api/v1/await", json("{'topic': '" + topic + "', 'tga': 'paid'}"), 400);
        assertTrue(misspelt.contains("unknown field `tga`"), misspelt);
    }

    /** Messages are what they should be: how many, in which order, none twice. */
    @Test
    void whatIsExpected() throws Exception {
        server.needsWeb();
        String topic = Admin.of(server).createTopic(server, Names.unique("expected"), 4);
        DefaultMQProducer producer = producer(server);
        for (int step = 1; step <= 3; step++) {
            for (String order : new String[] {"a", "b"}) {
                Message message = message(topic, order + step);
                message.setKeys(order);
                message.putUserProperty("step", String.valueOf(step));
                producer.send(message, (queues, it, by) -> queues.get(by.hashCode() % queues.size()), order);
            }
        }
        String of = "'topic': '" + topic + "', 'settle': '50ms', ";
        server.post("/api/v1/expect", json("{" + of + "'count': 6, 'unique': 'body', 'order': {'by': 'key', 'ascending_by': 'property:step'}}"), 200);
        server.post("/api/v1/expect", json("{" + of + "'key': 'c', 'none': true}"), 200);
        server.post("/api/v1/expect", json("{" + of + "'none': true, 'count': 2}"), 400);
        String many = server.post("/api/v1/expect", json("{" + of + "'key': 'a', 'max': 2}"), 409);
        assertTrue(many.contains("expected 0 to 2, but found 3 messages"), many);
        String twice = server.post("/api/v1/expect", json("{" + of + "'unique': 'key'}"), 409);
        assertTrue(twice.contains("have the same key"), twice);
        String apart = Admin.of(server).createTopic(server, Names.unique("apart"), 2);
        for (int queue = 0; queue < 2; queue++) {
            Message message = message(apart, "to queue " + queue);
            message.setKeys("a");
            producer.send(message, (queues, it, at) -> queues.get((int) at), queue);
        }
        String lanes = server.post("/api/v1/expect", json("{'topic': '" + apart + "', 'settle': '50ms', 'order': {'by': 'key'}}"), 409);
        assertTrue(lanes.contains("messages with \\\"a\\\" are in different queues, 0 and 1"), lanes);
    }

    /** Messages of every kind are sent over HTTP, and real consumers get them as from a producer. */
    @Test
    void sentOverHttp() throws Exception {
        Server own = closing(Server.own());
        own.needsWeb();
        String topic = Names.unique("http");
        String sent = own.post("/api/v1/messages", json("[{'topic': '" + topic + "', 'body': 'plain', 'tag': 't', 'keys': ['k'], 'properties': {'a': 'b'}},"
            + "{'topic': '" + topic + "', 'body': 'yes', 'transaction': 'commit'}, {'topic': '" + topic + "', 'body': 'no', 'transaction': 'rollback'},"
            + "{'topic': '" + topic + "', 'body': 'later', 'delay': '2h'}]"), 200);
        assertEquals(4, sent.split("\"id\"", -1).length - 1, sent);
        Received received = consume(own, Names.unique("g"), topic, "*");
        received.awaitAll(java.util.List.of("plain", "yes"), SOON);
        own.post("/api/v1/await", json("{'topic': '" + topic + "', 'body_contains': 'no', 'state': 'rolled_back'}"), 200);
        own.advance("2h");
        received.awaitAll(java.util.List.of("plain", "yes", "later"), SOON);
        assertEquals("b", received.messages().stream().filter(it -> "t".equals(it.getTags())).findAny().orElseThrow().getUserProperty("a"));
    }
}
