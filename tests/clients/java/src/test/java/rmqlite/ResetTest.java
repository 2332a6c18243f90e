package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** A server as good as new for each test, or as it was, while its clients stay connected and need not notice. */
class ResetTest extends ClientTest {
    private Server server;

    @BeforeEach
    void start() {
        server = closing(Server.own());
        server.needsWeb();
    }

    private static String json(String text) {
        return text.replace('\'', '"');
    }

    private void idle() {
        server.post("/api/v1/idle", "{}", 200);
    }

    private static void awaitBodies(List<String> wanted, Received received) {
        Until.holds(wanted + " and nothing else", SOON, () -> {
            List<String> bodies = received.bodies();
            Collections.sort(bodies);
            return bodies.equals(wanted);
        });
    }

    /** Each kind of consumer gets every message once, whatever was forgotten between two of them. */
    @Test
    void consumersGoOnAfterAReset() throws Exception {
        String topic = Names.unique("reset");
        DefaultMQProducer producer = producer(server);
        Received pushed = consume(server, Names.unique("push"), topic, "*");
        DefaultMQPushConsumer orderly = newPushConsumer(server, Names.unique("orderly"));
        orderly.subscribe(topic, "*");
        Received ordered = new Received(orderly, true);
        orderly.start();
        DefaultLitePullConsumer lite = newLitePullConsumer(server, Names.unique("lite"));
        lite.subscribe(topic, "*");
        lite.start();
        List<String> pulled = new ArrayList<>();
        List<String> wanted = new ArrayList<>();
        for (int round = 0; round < 12; round++) {
            String body = String.format("round %02d", round);
            producer.send(message(topic, body));
            wanted.add(body);
            awaitBodies(wanted, pushed);
            awaitBodies(wanted, ordered);
            Until.holds("pulled " + body, SOON, () -> {
                for (MessageExt message : lite.poll(100)) {
                    pulled.add(text(message));
                }
                return pulled.equals(wanted);
            });
            Message later = message(topic, "too late");
            later.setDelayTimeLevel(3);
            producer.send(later);
            assertTrue(server.post("/api/v1/reset", "{}", 200).contains("\"messages\":"));
            server.advance("1h");
        }
        assertEquals(List.of(), List.copyOf(readAll(server, topic)));
    }

    /** A snapshot comes back as often as wanted: what a group had not consumed it gets again, and nothing else. */
    @Test
    void consumersGoOnAfterARestore() throws Exception {
        String topic = Names.unique("restore");
        String group = Names.unique("g");
        DefaultMQProducer producer = producer(server);
        Received received = consume(server, group, topic, "*");
        producer.send(message(topic, "consumed before"));
        awaitBodies(List.of("consumed before"), received);
        received.awaitCommitted(server, topic);
        Message later = message(topic, "later");
        later.setDelayTimeLevel(3);
        producer.send(later);
        server.post("/api/v1/snapshot", json("{'name': 'prepared'}"), 200);
        List<String> wanted = new ArrayList<>(List.of("consumed before"));
        for (int round = 0; round < 5; round++) {
            producer.send(message(topic, "since " + round));
            wanted.add("since " + round);
            server.advance("1m");
            wanted.add("later");
            Collections.sort(wanted);
            awaitBodies(wanted, received);
            server.post("/api/v1/restore", json("{'name': 'prepared'}"), 200);
        }
        idle();
        awaitBodies(wanted, received);
        assertEquals(Map.of("consumed before", 1L).keySet(), readAll(server, topic));
    }

    /** The snapshot outlives the log file that held its messages. */
    @Test
    void consumersGoOnAfterTheLogIsFreed() throws Exception {
        Server temporary = closing(Server.ephemeral());
        String topic = Names.unique("freed");
        DefaultMQProducer producer = producer(temporary);
        Message later = message(topic, "later");
        later.setDelayTimeLevel(18);
        producer.send(later);
        Received received = consume(temporary, Names.unique("g"), topic, "*");
        temporary.post("/api/v1/snapshot", json("{'name': 'prepared'}"), 200);
        List<String> wanted = new ArrayList<>();
        for (int round = 0; round < 3; round++) {
            freeLog(temporary, producer, "/api/v1/restore", json("{'name': 'prepared'}"));
            producer.send(message(topic, "since " + round));
            temporary.advance("2h");
            wanted.addAll(List.of("since " + round, "later"));
            Collections.sort(wanted);
            awaitBodies(wanted, received);
        }
    }

    /** A file that a person has written is what consumers get, and what the server prints is such a file. */
    @Test
    void beginWithAFile() throws Exception {
        String seed = json("{'kind': 'topic', 'config': {'topicName': 'orders', 'readQueueNums': 1, 'writeQueueNums': 1}}\n"
            + "{'kind': 'message', 'topic': 'orders', 'text': 'consumed', 'properties': [['KEYS', '41']]}\n"
            + "{'kind': 'message', 'topic': 'orders', 'text': 'first', 'properties': [['KEYS', '42'], ['TAGS', 'paid']]}\n"
            + "{'kind': 'offset', 'topic': 'orders', 'group': 'billing', 'queueId': 0, 'offset': 1}\n");
        producer(server).send(message("orders", "of before"));
        assertEquals(json("{'messages':2}"), server.post("/api/v1/seed", seed, 200));
        Received received = consume(server, "billing", "orders", "paid");
        awaitBodies(List.of("first"), received);
        assertEquals("42", received.messages().get(0).getKeys());
        String printed = server.get("/api/v1/export");
        assertEquals(json("{'messages':2}"), server.post("/api/v1/seed", printed, 200));
        String wrong = server.post("/api/v1/seed", json("{'kind': 'mesage'}"), 400);
        assertTrue(wrong.contains("line 1: unknown value `mesage` for `kind`; did you mean `message`?"), wrong);
    }
}
