package io.github.rmqlite;

import static io.github.rmqlite.RmqLite.message;
import static io.github.rmqlite.RmqLite.topic;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.junit.jupiter.api.Test;

/** Messages, timeouts, seeds and states as a Java programmer writes them. */
@RmqLiteTest
class FieldsTest {
    @Test
    void mapIsAJsonBody(RmqLite rmq) {
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("title", "<订单>");
        body.put("note", null);
        rmq.send(message("orders", body).key("42").queueId(2));
        StoredMessage order = rmq.await(topic("orders").key("42")).get(0);
        assertEquals("{\"title\":\"<订单>\",\"note\":null}", order.body());
        assertEquals(2, order.queueId());
    }

    static final class OrderLine {
        int unitPrice = 3;
    }

    @Test
    void objectInABodyKeepsItsFieldNames(RmqLite rmq) {
        rmq.send(message("orders", Collections.singletonMap("orderLine", new OrderLine())));
        assertEquals("{\"orderLine\":{\"unitPrice\":3}}", rmq.await(topic("orders")).get(0).body());
    }

    @Test
    void seedIsYamlText(RmqLite rmq) {
        rmq.seedText("# 注释\n- topic: orders\n  body: 种子\n");
        assertEquals("种子", rmq.await(topic("orders")).get(0).body());
        rmq.resetEmpty();
        rmq.expect(topic("orders").none().settle(Duration.ofMillis(1)));
    }

    @Test
    void clockIsReset(RmqLite rmq) {
        Instant ahead = rmq.clock().noWait().advance(Duration.ofDays(1));
        assertTrue(rmq.clock().reset().isBefore(ahead));
    }

    @Test
    void failureHasTheDoctorsFinding(RmqLite rmq) throws Exception {
        rmq.send(message("payments", "two books").tag("PAID"));
        DefaultMQPushConsumer billing = new DefaultMQPushConsumer("wrong-tag");
        billing.subscribe("payments", "paid");
        billing.registerMessageListener((MessageListenerConcurrently) (orders, context) ->
            ConsumeConcurrentlyStatus.CONSUME_SUCCESS);
        billing.start();
        try {
            MessageQuery filtered = topic("payments").stateIn("wrong-tag", "filtered").timeout(Duration.ofSeconds(60));
            assertEquals(Collections.singletonMap("wrong-tag", "filtered"), rmq.await(filtered).get(0).groups());
            MessageQuery consumed = topic("payments").consumedBy("wrong-tag").timeout(Duration.ofMillis(1));
            String failure = assertThrows(AssertionError.class, () -> rmq.await(consumed)).getMessage();
            assertTrue(failure.matches("(?s).*after 1ms.*doctor .*PAID.*"), failure);
        } finally {
            billing.shutdown();
        }
    }

    @Test
    void nullMeansNoCondition(RmqLite rmq) {
        rmq.send(message("orders", "a").key("1").tag("new"));
        assertEquals(1, rmq.await(topic("orders").key(null).tag(null).bodyContains(null)).size());
    }

    @Test
    void conditionWithHalfASurrogatePairIsRejected() {
        assertThrows(IllegalArgumentException.class, () -> topic("orders").bodyContains("\ud83d"));
        topic("orders").bodyContains("\ud83d\ude00");
    }

    @Test
    void repeatedCallReplacesTheValueInACopy(RmqLite rmq) {
        NewMessage first = message("orders", "a").key("1").tag(null);
        rmq.send(first, first.key("2"));
        MessageQuery base = topic("orders").key("1").timeout(null);
        assertEquals(Collections.singletonList("2"), rmq.await(base.key("2")).get(0).keys());
        assertEquals(Collections.singletonList("1"), rmq.await(base).get(0).keys());
    }
}
