package io.github.rmqlite;

import static io.github.rmqlite.RmqLite.message;
import static io.github.rmqlite.RmqLite.topic;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.common.message.Message;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** What a test can learn of messages, with real clients; each test has topics and groups of its own. */
class MessagesTest {
    private static RmqLite rmq;
    private final Clients clients = new Clients();

    @BeforeAll
    static void start() {
        rmq = RmqLite.start();
    }

    @AfterEach
    void closeClients() {
        clients.close();
    }

    @AfterAll
    static void stop() {
        rmq.close();
    }

    /** A message of a producer has been consumed by a push consumer when the answer comes. */
    @Test
    void consumed() throws Exception {
        AtomicInteger orders = new AtomicInteger();
        clients.consumer(rmq, "billing", "orders", order -> orders.incrementAndGet() > 0);
        clients.producer(rmq).send(new Message("orders", "paid", "42", "two books".getBytes(UTF_8)));
        StoredMessage order = rmq.await(topic("orders").key("42").consumedBy("billing")).get(0);
        assertEquals(1, orders.get());
        assertEquals("two books paid [42] consumed", order.body() + " " + order.tag() + " " + order.keys() + " " + order.state());
        rmq.idle("billing");
        rmq.idle();
    }

    /** The clock brings retries at once. */
    @Test
    void retried() throws Exception {
        AtomicInteger attempts = new AtomicInteger();
        clients.consumer(rmq, "stubborn", "refunds", refund -> attempts.incrementAndGet() == 3);
        rmq.send(message("refunds", "one book"));
        rmq.await(topic("refunds").retriedBy("stubborn"));
        AssertionError busy = assertThrows(AssertionError.class, () -> rmq.within(Duration.ofMillis(100)).idle("stubborn"));
        assertTrue(busy.getMessage().contains("1 scheduled for retry"), busy.getMessage());
        rmq.clock().advanceToNext("retry");
        rmq.clock().advanceToNext("retry");
        rmq.await(topic("refunds").consumedBy("stubborn"));
        assertEquals(3, attempts.get());
    }

    /** Who waits in vain reads which messages came instead, and why they are not meant. */
    @Test
    void notSent() {
        String other = rmq.send(message("letters", "dear").tag("private")).get(0);
        AssertionError vain = assertThrows(AssertionError.class,
            () -> rmq.within(Duration.ofMillis(100)).await(topic("letters").tag("business")));
        String text = vain.getMessage();
        assertTrue(text.startsWith("timed out after 100ms with 0 of 1 matching messages; topic \"letters\" received 1 message that does not match; "), text);
        assertTrue(text.endsWith("\n  others: " + other + ": its tag is \"private\", not \"business\""), text);
    }

    /** Of a message that has not got so far, everything is told that happened to it. */
    @Test
    void notConsumed() throws Exception {
        CountDownLatch mayEnd = new CountDownLatch(1);
        clients.consumer(rmq, "slow", "parcels", parcel -> {
            try {
                mayEnd.await();
            } catch (InterruptedException cause) {
                Thread.currentThread().interrupt();
            }
            return true;
        });
        String id = rmq.send(message("parcels", "a vase").key("7")).get(0);
        rmq.await(topic("parcels").deliveredTo("slow"));
        AssertionError vain = assertThrows(AssertionError.class,
            () -> rmq.within(Duration.ofMillis(100)).await(topic("parcels").key("7").consumedBy("slow")));
        mayEnd.countDown();
        String text = vain.getMessage();
        assertTrue(text.contains(id + " is currently delivered\n  pending: " + id + " (delivered, tag null, keys [7], "), text);
        assertTrue(text.contains("): a vase\n  timeline: "), text);
        String last = text.substring(text.lastIndexOf('\n'));
        assertTrue(last.matches("\n  timeline: \\S+ delivered, group slow, client 127\\.0\\.0\\.1:\\d+"), text);
    }

    /** The messages of a topic together are as they should be, or the failure says which are not. */
    @Test
    void expected() {
        for (int step = 1; step <= 3; step++) {
            rmq.send(message("steps", "step " + step).shardingKey("a").property("step", String.valueOf(step)));
        }
        MessageQuery steps = topic("steps").settle(Duration.ofMillis(20));
        List<StoredMessage> found = rmq.expect(steps.count(3).orderedBy("sharding_key").unique("body"));
        assertEquals("step 3", found.get(2).body());
        rmq.expect(steps.min(1).max(3).orderedBy("sharding_key", "step"));
        rmq.expect(steps.tag("none").none());
        AssertionError many = assertThrows(AssertionError.class, () -> rmq.expect(steps.max(2)));
        assertTrue(many.getMessage().startsWith("expected 0 to 2, but found 3 messages\n  messages: "), many.getMessage());
        assertTrue(many.getMessage().endsWith("step 3"), many.getMessage());
    }

    /** A query can be the beginning of several: what is added to one is not in the others. */
    @Test
    void queriesAreCopies() {
        MessageQuery all = topic("copies").property("a", "1");
        all.property("b", "2").tag("t");
        assertEquals("{\"topic\":\"copies\",\"property\":{\"a\":\"1\"}}", all.toString());
    }

    /** Messages of every kind are sent; delayed ones come when the clock says so. */
    @Test
    void sent() {
        Instant tomorrow = rmq.clock().now().plus(Duration.ofDays(1));
        byte[] noText = {0, (byte) 0xff};
        rmq.send(message("kinds", noText).tag("bytes"),
            message("kinds", "no").transaction("rollback"),
            message("kinds", "later").delay(Duration.ofHours(2)),
            message("kinds", "tomorrow").deliverAt(tomorrow));
        assertArrayEquals(noText, rmq.await(topic("kinds").tag("bytes")).get(0).bytes());
        rmq.await(topic("kinds").bodyContains("no").rolledBack());
        rmq.clock().advance(Duration.ofHours(2));
        rmq.expect(topic("kinds").count(2));
        Instant now = rmq.clock().advanceTo(tomorrow);
        assertTrue(!now.isBefore(tomorrow), now + " is before " + tomorrow);
        rmq.expect(topic("kinds").count(3));
    }

    /** A mistake in a request is told in the server's words. */
    @Test
    void refused() {
        AssertionError unknown = assertThrows(AssertionError.class, () -> rmq.clock().advanceToNext("lunch"));
        assertTrue(unknown.getMessage().contains("lunch"), unknown.getMessage());
    }
}
