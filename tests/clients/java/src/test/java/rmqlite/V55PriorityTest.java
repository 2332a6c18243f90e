package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.junit.jupiter.api.Test;

/** Priority messages, by gRPC and by the remoting protocol. */
class V55PriorityTest extends V55Clients {
    /** The last priority is beyond the four queues, and shares the top one. */
    private static final int[] PRIORITIES = {1, 0, 3, 2, 1, 99};
    /** Each body is the priority and the position in {@link #PRIORITIES}. */
    private static final List<String> BY_PRIORITY = List.of("3#2", "99#5", "2#3", "1#0", "1#4", "0#1");

    private static String filled(String topic) throws ClientException {
        for (int at = 0; at < PRIORITIES.length; at++) {
            grpcProducer().send(to(topic, PRIORITIES[at] + "#" + at).setPriority(PRIORITIES[at]).build());
        }
        return topic;
    }

    @Test
    void simpleConsumerGetsTheHighestPriorityFirst() throws Exception {
        String topic = filled(topic("PRIORITY"));
        List<MessageView> received = receive(simpleConsumer(group(), topic), PRIORITIES.length, 2);
        assertEquals(BY_PRIORITY, texts(received));
        assertEquals(Optional.of(99), received.get(1).getPriority());
        assertEquals(Optional.of(0), received.get(5).getPriority());
        assertEquals(Map.of(), received.get(0).getProperties());
        assertThrows(IllegalArgumentException.class, () -> grpcProducer().send(to(topic, "no priority").build()));
    }

    @Test
    void pushConsumerGetsTheHighestPriorityFirst() throws Exception {
        String topic = filled(topic("PRIORITY"));
        Inbox inbox = new Inbox();
        closing(PROVIDER.newPushConsumerBuilder().setClientConfiguration(configuration()).setConsumerGroup(group())
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).setConsumptionThreadCount(1)
            .setMessageListener(inbox).build());
        assertEquals(BY_PRIORITY, inbox.upTo("", "0#1"));
    }

    @Test
    void remotingConsumerThatPopsGetsTheHighestPriorityFirst() throws Exception {
        String topic = topic("PRIORITY");
        String group = group();
        DefaultMQProducer producer = producer(SERVER);
        for (int at = 0; at < PRIORITIES.length; at++) {
            Message message = message(topic, "t", PRIORITIES[at] + "#" + at);
            message.setPriority(PRIORITIES[at]);
            assertEquals(Math.min(PRIORITIES[at], 3), producer.send(message).getMessageQueue().getQueueId());
        }
        Mqadmin.run(SERVER, "setConsumeMode", "-c", "DefaultCluster", "-t", topic, "-g", group, "-m", "POP", "-q", "0").says("success");
        List<String> bodies = new CopyOnWriteArrayList<>();
        DefaultMQPushConsumer consumer = newPushConsumer(SERVER, group);
        consumer.setClientRebalance(false);
        consumer.setConsumeThreadMin(1);
        consumer.setConsumeThreadMax(1);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> bodies.add(text(message)));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        Until.holds("all arrive", SOON, () -> bodies.size() == PRIORITIES.length);
        assertEquals(BY_PRIORITY, bodies);
    }

    @Test
    void worksWithoutSetup() throws Exception {
        notOnApache("needs the topic to be created first");
        String topic = Names.unique("fresh");
        for (int priority : new int[] {1, 0, 3, 2}) {
            grpcProducer().send(to(topic, "p" + priority).setPriority(priority).build());
        }
        assertEquals(List.of("p3", "p2", "p1", "p0"), texts(receive(simpleConsumer(Names.unique("g"), topic), 4, 1)));
    }
}
