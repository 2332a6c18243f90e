package rmqlite;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

/**
 * The base of the tests for RocketMQ 5.5's features, which compile only with {@code -Drocketmq.version=5.5.0}. They create topics
 * and groups with mqadmin, as production must, so they run unchanged against Apache.
 */
@Execution(ExecutionMode.CONCURRENT)
abstract class V55Clients extends ClientTest {
    static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    static final Server SERVER = Server.shared();
    static final Duration INVISIBLE = Duration.ofMinutes(2);
    /** Apache's proxy never waits less. */
    static final Duration AWAIT = Duration.ofSeconds(5);
    private static Producer producer;

    /** A listener that keeps what it has consumed. */
    static final class Inbox implements MessageListener {
        final List<MessageView> messages = new CopyOnWriteArrayList<>();

        @Override
        public ConsumeResult consume(MessageView message) {
            messages.add(message);
            return ConsumeResult.SUCCESS;
        }

        List<String> bodies(String liteTopic) {
            return texts(messages.stream().filter(it -> it.getLiteTopic().orElse("").equals(liteTopic)).collect(Collectors.toList()));
        }

        /** Waits for a message, and returns the bodies of its lite topic so far. */
        List<String> upTo(String liteTopic, String body) {
            Until.holds(body + " of " + liteTopic + " arrives", SOON, () -> bodies(liteTopic).contains(body));
            return bodies(liteTopic);
        }
    }

    static ClientConfiguration configuration() {
        String endpoints = SERVER.isApache() || System.getenv("RMQ_LITE_BIN") == null ? System.getenv("ROCKETMQ_ENDPOINTS") : SERVER.grpc();
        return ClientConfiguration.newBuilder().setEndpoints(endpoints).enableSsl(false).setRequestTimeout(Duration.ofSeconds(10)).build();
    }

    static void notOnApache(String reason) {
        Assumptions.assumeFalse(SERVER.isApache(), "Apache 5.5.0 " + reason);
    }

    /** Creates a topic with four queues. */
    static String topic(String type) {
        String topic = Names.unique(type.toLowerCase());
        Mqadmin.run(SERVER, "updateTopic", "-c", "DefaultCluster", "-t", topic, "-r", "4", "-w", "4", "-a", "+message.type=" + type)
            .says("success");
        Until.holds(topic + " has a route", SOON, () -> Mqadmin.run(SERVER, "topicRoute", "-t", topic).matches("queueDatas"));
        return topic;
    }

    /** Creates a group with these options of updateSubGroup. */
    static String group(String... options) {
        String group = Names.unique("g");
        List<String> command = new ArrayList<>(List.of("updateSubGroup", "-c", "DefaultCluster", "-g", group));
        command.addAll(List.of(options));
        Mqadmin.run(SERVER, command.toArray(new String[0])).says("success");
        return group;
    }

    /** Creates an orderly group that is bound to a parent topic. {@code attributes} is empty or starts with a comma. */
    static String liteGroup(String parent, String attributes, int retries) {
        return group("-o", "true", "-r", Integer.toString(retries), "--attributes", "+lite.bind.topic=" + parent + attributes);
    }

    static String liteGroup(String parent) {
        return liteGroup(parent, "", 16);
    }

    /** The producer of all tests. */
    static synchronized Producer grpcProducer() throws ClientException {
        if (producer == null) {
            producer = PROVIDER.newProducerBuilder().setClientConfiguration(configuration()).build();
        }
        return producer;
    }

    static MessageBuilder to(String topic, String body) {
        return PROVIDER.newMessageBuilder().setTopic(topic).setBody(body.getBytes(StandardCharsets.UTF_8));
    }

    static void sendLite(String parent, String liteTopic, String... bodies) throws ClientException {
        for (String body : bodies) {
            grpcProducer().send(to(parent, body).setLiteTopic(liteTopic).build());
        }
    }

    SimpleConsumer simpleConsumer(String group, String topic) throws ClientException {
        return closing(PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration()).setConsumerGroup(group)
            .setAwaitDuration(AWAIT).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build());
    }

    /** Starts a lite push consumer, and another one if that was slow: this client never receives if its start takes a second. */
    LitePushConsumer liteConsumer(String group, String parent, MessageListener listener) throws ClientException, IOException {
        for (int attempt = 1;; attempt++) {
            long began = System.nanoTime();
            LitePushConsumer consumer = PROVIDER.newLitePushConsumerBuilder().setClientConfiguration(configuration())
                .setConsumerGroup(group).bindTopic(parent).setConsumptionThreadCount(4).setMessageListener(listener).build();
            if (System.nanoTime() - began < Duration.ofSeconds(1).toNanos() || attempt == 10) {
                return closing(consumer);
            }
            consumer.close();
        }
    }

    /** Receives and acknowledges so many messages, {@code batch} at a time. */
    static List<MessageView> receive(SimpleConsumer consumer, int count, int batch) {
        List<MessageView> received = new ArrayList<>();
        Until.holds(count + " messages arrive", SOON, () -> {
            for (MessageView message : consumer.receive(batch, INVISIBLE)) {
                received.add(message);
                consumer.ack(message);
            }
            return received.size() >= count;
        });
        return received;
    }

    static String text(MessageView message) {
        return StandardCharsets.UTF_8.decode(message.getBody()).toString();
    }

    static List<String> texts(List<MessageView> messages) {
        return messages.stream().map(V55Clients::text).collect(Collectors.toList());
    }
}
