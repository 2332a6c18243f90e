package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.ConsumeResultSuspend;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.LiteSimpleConsumer;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Lite topics with the gRPC client. Most tests share one parent topic, and each has its own names and group. */
class V55LiteTest extends V55Clients {
    private static String parent;

    @BeforeAll
    static void createParent() {
        parent = topic("LITE");
    }

    @Test
    void pushConsumerGetsItsLiteTopicsInOrder() throws Exception {
        sendLite(parent, "order-a", "a1", "a2");
        sendLite(parent, "order-other", "other");
        Inbox inbox = new Inbox();
        LitePushConsumer consumer = liteConsumer(liteGroup(parent), parent, inbox);
        consumer.subscribeLite("order-a");
        consumer.subscribeLite("order-b");
        sendLite(parent, "order-b", "b1", "b2", "b3");
        sendLite(parent, "order-a", "a3");
        assertEquals(List.of("a1", "a2", "a3"), inbox.upTo("order-a", "a3"));
        assertEquals(List.of("b1", "b2", "b3"), inbox.upTo("order-b", "b3"));
        assertEquals(6, inbox.messages.size());
        MessageView first = inbox.messages.get(0);
        assertEquals(List.of(parent, 1), List.of(first.getTopic(), first.getDeliveryAttempt()));
        assertFalse(first.getProperties().containsKey("__LITE_TOPIC"));
    }

    @Test
    void aLaterSubscriptionResumesAtTheGroupsOffset() throws Exception {
        String group = liteGroup(parent);
        Inbox inbox = new Inbox();
        LitePushConsumer consumer = liteConsumer(group, parent, inbox);
        consumer.subscribeLite("resume");
        sendLite(parent, "resume", "1");
        Until.holds("it is acknowledged", SOON,
            () -> Mqadmin.run(SERVER, "getLiteGroupInfo", "-p", parent, "-g", group, "-l", "resume").matches("^\\S+ +1 +1 +0 "));
        consumer.unsubscribeLite("resume");
        consumer.subscribeLite("resume-marker");
        sendLite(parent, "resume", "2");
        sendLite(parent, "resume-marker", "marker");
        inbox.upTo("resume-marker", "marker");
        assertEquals(List.of("1"), inbox.bodies("resume"));
        consumer.subscribeLite("resume");
        assertEquals(List.of("1", "2"), inbox.upTo("resume", "2"));
    }

    @Test
    void sharedConsumersGetEachMessageOnceAndInOrder() throws Exception {
        String group = liteGroup(parent);
        Inbox inbox = new Inbox();
        List<LitePushConsumer> consumers = List.of(liteConsumer(group, parent, inbox), liteConsumer(group, parent, inbox));
        for (LitePushConsumer consumer : consumers) {
            consumer.subscribeLite("shared");
        }
        List<String> sent = new ArrayList<>();
        for (int number = 0; number < 10; number++) {
            sent.add("m" + number);
            sendLite(parent, "shared", "m" + number);
        }
        assertEquals(sent, inbox.upTo("shared", "m9"));
        consumers.forEach(consumer -> assertEquals(Set.of("shared"), consumer.getLiteTopicSet()));
    }

    @Test
    void exclusiveSubscriptionEvictsTheOtherConsumer() throws Exception {
        String group = liteGroup(parent, ",+lite.sub.model=Exclusive", 16);
        Inbox former = new Inbox();
        Inbox latter = new Inbox();
        LitePushConsumer evicted = liteConsumer(group, parent, former);
        evicted.subscribeLite("exclusive");
        liteConsumer(group, parent, latter).subscribeLite("exclusive");
        Until.holds("the first consumer is told", SOON, () -> evicted.getLiteTopicSet().isEmpty());
        sendLite(parent, "exclusive", "1", "2", "3");
        assertEquals(List.of("1", "2", "3"), latter.upTo("exclusive", "3"));
        assertEquals(List.of(), former.messages);
    }

    @Test
    void wildcardGroupGetsEveryLiteTopic() throws Exception {
        String own = topic("LITE");
        sendLite(own, "before", "1", "2");
        Inbox inbox = new Inbox();
        liteConsumer(liteGroup(own, ",+lite.sub.wildcard=true", 16), own, inbox);
        sendLite(own, "after", "3");
        assertEquals(List.of("1", "2"), inbox.upTo("before", "2"));
        assertEquals(List.of("3"), inbox.upTo("after", "3"));
    }

    @Test
    void offsetOptionsChooseTheFirstMessage() throws Exception {
        for (String name : List.of("min", "max", "at", "tail")) {
            sendLite(parent, name, "0", "1", "2");
        }
        Inbox inbox = new Inbox();
        LitePushConsumer consumer = liteConsumer(liteGroup(parent), parent, inbox);
        consumer.subscribeLite("min", OffsetOption.MIN_OFFSET);
        consumer.subscribeLite("max", OffsetOption.MAX_OFFSET);
        consumer.subscribeLite("at", OffsetOption.ofOffset(2));
        // The tail is counted back from the group's offset.
        consumer.subscribeLite("tail", OffsetOption.MAX_OFFSET);
        consumer.unsubscribeLite("tail");
        consumer.subscribeLite("tail", OffsetOption.ofTailN(2));
        sendLite(parent, "max", "3");
        assertEquals(List.of("0", "1", "2"), inbox.upTo("min", "2"));
        assertEquals(List.of("3"), inbox.upTo("max", "3"));
        assertEquals(List.of("2"), inbox.upTo("at", "2"));
        assertEquals(List.of("1", "2"), inbox.upTo("tail", "2"));
    }

    @Test
    void suspendingUsesUpNoRetries() throws Exception {
        sendLite(parent, "suspend", "first", "second");
        Inbox inbox = new Inbox();
        AtomicInteger suspensions = new AtomicInteger(4);
        liteConsumer(liteGroup(parent, "", 2), parent,
            message -> suspensions.getAndDecrement() > 0 ? ConsumeResultSuspend.of(Duration.ofMillis(100)) : inbox.consume(message))
            .subscribeLite("suspend");
        assertEquals(List.of("first", "second"), inbox.upTo("suspend", "second"));
    }

    @Test
    void failingMessageBecomesADeadLetter() throws Exception {
        String group = liteGroup(parent, "", 1);
        sendLite(parent, "dead", "poison", "next");
        Inbox inbox = new Inbox();
        liteConsumer(group, parent, message -> text(message).equals("poison") ? ConsumeResult.FAILURE : inbox.consume(message))
            .subscribeLite("dead");
        assertEquals(List.of("next"), inbox.upTo("dead", "next"));
        Until.holds("the dead letter is stored", SOON, () -> readAll(SERVER, "%DLQ%" + group).equals(Set.of("poison")));
        notOnApache("appends the dead letter to its lite topic again");
        Mqadmin.run(SERVER, "getLiteTopicInfo", "-p", parent, "-l", "dead").says("^\\S+ +0 +2 ");
    }

    @Test
    void simpleConsumerReceivesAndAcknowledges() throws Exception {
        notOnApache("has no lite simple consumer");
        LiteSimpleConsumer consumer = closing(PROVIDER.newLiteSimpleConsumerBuilder().setClientConfiguration(configuration())
            .setConsumerGroup(liteGroup(parent)).bindTopic(parent).setAwaitDuration(AWAIT).build());
        consumer.subscribeLite("simple");
        sendLite(parent, "simple", "1", "2");
        List<MessageView> first = next(consumer, 1);
        assertEquals(List.of("1"), texts(first));
        assertEquals(Optional.of("simple"), first.get(0).getLiteTopic());
        consumer.changeInvisibleDuration(first.get(0), Duration.ofMillis(100));
        List<MessageView> again = next(consumer, 1);
        assertEquals(List.of("1"), texts(again));
        consumer.ack(again.get(0));
        assertEquals(List.of("2"), texts(next(consumer, 32)));
    }

    private static List<MessageView> next(LiteSimpleConsumer consumer, int batch) {
        return Until.gives("a message arrives", SOON, () -> {
            List<MessageView> received = consumer.receive(batch, INVISIBLE);
            return received.isEmpty() ? null : received;
        });
    }

    @Test
    void remotingProducerSendsToALiteTopicAndARegularGroupReadsTheParent() throws Exception {
        String own = topic("LITE");
        Message message = message(own, "t", "by remoting");
        MessageAccessor.setLiteTopic(message, "remoting");
        producer(SERVER).send(message);
        Inbox inbox = new Inbox();
        liteConsumer(liteGroup(own), own, inbox).subscribeLite("remoting");
        inbox.upTo("remoting", "by remoting");
        assertEquals(Optional.of("remoting"), receive(simpleConsumer(group(), own), 1, 1).get(0).getLiteTopic());
    }

    @Test
    void regularConsumerCannotJoinALiteGroup() {
        String group = liteGroup(parent);
        assertThrows(IllegalStateException.class, () -> simpleConsumer(group, parent));
        SERVER.needsWeb();
        assertTrue(SERVER.get("/api/v1/doctor").contains("lite group must use LITE mode: " + group));
    }

    @Test
    void worksWithoutSetup() throws Exception {
        notOnApache("needs the topic and the group to be created first");
        String own = Names.unique("fresh");
        Inbox inbox = new Inbox();
        liteConsumer(Names.unique("g"), own, inbox).subscribeLite("session-1");
        sendLite(own, "session-2", "other");
        sendLite(own, "session-1", "1", "2", "3", "4", "5");
        assertEquals(List.of("1", "2", "3", "4", "5"), inbox.upTo("session-1", "5"));
        assertEquals(5, inbox.messages.size());
    }
}
