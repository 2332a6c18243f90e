package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.junit.jupiter.api.Test;

/** A message counts as consumed only if the listener of a real consumer ran and succeeded. */
class MessageStateTest extends ClientTest {
    private final Server server = Server.shared();

    private String await(String topic, String group, String tag, String state, int status) throws Exception {
        String timeout = status == 200 ? "60s" : "50ms";
        String request = "{'topic': '" + topic + "', 'group': '" + group + "', 'tag': '" + tag + "', 'state': '" + state
            + "', 'timeout': '" + timeout + "'}";
        return server.post("/api/v1/await", request.replace('\'', '"'), status);
    }

    /** The broker filters PAID, and the client filters BB, which has the hash of Aa. */
    @Test
    void filteredMessagesAreNotConsumed() throws Exception {
        server.needsWeb();
        String topic = Admin.of(server).createTopic(server, Names.unique("filtered"), 1);
        String group = Names.unique("g");
        List<String> tags = new CopyOnWriteArrayList<>();
        DefaultMQPushConsumer consumer = newPushConsumer(server, group);
        consumer.subscribe(topic, "paid || Aa");
        consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            batch.forEach(message -> tags.add(message.getTags()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        DefaultMQProducer producer = producer(server);
        for (String tag : List.of("PAID", "BB", "paid")) {
            producer.send(message(topic, tag, "x"));
        }
        await(topic, group, "paid", "consumed", 200);
        for (String tag : List.of("PAID", "BB")) {
            await(topic, group, tag, "filtered", 200);
            String failure = await(topic, group, tag, "consumed", 408);
            assertTrue(failure.contains("is currently filtered"), failure);
        }
        assertEquals(List.of("paid"), tags);
    }

    /** An ordered consumer writes its own dead letter, and then commits past the message. */
    @Test
    void aDeadLetterOfAnOrderedConsumerIsNotConsumed() throws Exception {
        server.needsWeb();
        String topic = Admin.of(server).createTopic(server, Names.unique("ordered"), 1);
        String group = Names.unique("g");
        DefaultMQPushConsumer consumer = newPushConsumer(server, group);
        consumer.subscribe(topic, "*");
        consumer.setMaxReconsumeTimes(1);
        consumer.setSuspendCurrentQueueTimeMillis(10);
        consumer.registerMessageListener((MessageListenerOrderly) (batch, context) -> batch.get(0).getTags().equals("poison")
            ? ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT : ConsumeOrderlyStatus.SUCCESS);
        consumer.start();
        DefaultMQProducer producer = producer(server);
        producer.send(message(topic, "poison", "x"));
        producer.send(message(topic, "good", "x"));
        await(topic, group, "good", "consumed", 200);
        await(topic, group, "poison", "dead", 200);
        await(topic, group, "poison", "consumed", 408);
    }
}
