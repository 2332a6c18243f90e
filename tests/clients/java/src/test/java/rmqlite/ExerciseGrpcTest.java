package rmqlite;

import static rmqlite.GrpcTest.PROVIDER;
import static rmqlite.GrpcTest.to;

import java.nio.file.Path;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Each exercise is solved with the client of 5.x, and mistakes that look different by gRPC are found. */
class ExerciseGrpcTest extends ClientTest {
    @TempDir
    Path home;
    private ClientConfiguration configuration;
    private Producer producer;

    @Test
    void orderedProducer() throws Exception {
        try (Exercise exercise = start(1)) {
            for (String order : List.of("A", "B", "C")) {
                for (String step : List.of("create", "pay", "ship", "finish")) {
                    producer.send(to("orders", step).setKeys(order).setMessageGroup(order).build());
                }
            }
            exercise.awaitSolved();
        }
    }

    @Test
    void orderedConsumer() throws Exception {
        try (Exercise exercise = start(2)) {
            Set<String> tried = ConcurrentHashMap.newKeySet();
            push("warehouse", "orders", "*",
                step -> GrpcTest.text(step).equals("pay") && tried.add(key(step)) ? ConsumeResult.FAILURE
                    : report(step, GrpcTest.text(step)));
            exercise.awaitSolved();
        }
    }

    /** The group's offset moves when a message is received; a second booking may come until it is acknowledged. */
    @Test
    void idempotentConsumer() throws Exception {
        try (Exercise exercise = start(3)) {
            SimpleConsumer consumer = simple("billing", "payments");
            Set<String> booked = new HashSet<>();
            while (booked.size() < 5) {
                MessageView payment = next(consumer);
                if (booked.add(key(payment))) {
                    report(payment, "booked");
                }
                consumer.ack(payment);
            }
            MessageView duplicate = next(consumer);
            exercise.awaitFault("some offsets are not committed yet");
            consumer.ack(duplicate);
            exercise.awaitSolved();
        }
    }

    /** Receiving everything one at a time is no filter. */
    @Test
    void missingMessage() throws Exception {
        try (Exercise exercise = start(4)) {
            SimpleConsumer consumer = simple("shipping", "orders");
            consumer.ack(next(consumer));
            report(next(consumer), "shipped");
            exercise.awaitFault("also receives unpaid orders");
            consumer.close();
            exercise.awaitFault("also receives unpaid orders");
            exercise.reset();
            push("shipping", "orders", "PAID", order -> report(order, "shipped"));
            exercise.awaitSolved();
        }
    }

    @Test
    void poisonMessage() throws Exception {
        try (Exercise exercise = start(5)) {
            SimpleConsumer consumer = simple("printers", "invoices");
            Program.says(home, "rmq-lite", "dlq", "resend", "printers", "-n", exercise.namesrv);
            // What a push consumer does after a failure.
            consumer.changeInvisibleDuration(next(consumer), Duration.ofSeconds(1));
            exercise.awaitFault("failed again");
            report(next(consumer), "printed");
            exercise.awaitSolved();
        }
    }

    @Test
    void delay() throws Exception {
        try (Exercise exercise = start(6)) {
            long due = System.currentTimeMillis() + Duration.ofMinutes(30).toMillis();
            producer.send(to("reminders", "cancel").setKeys("order-1").setDeliveryTimestamp(due).build());
            exercise.awaitSolved();
        }
    }

    @Test
    void transactionCheck() throws Exception {
        try (Exercise exercise = start(7)) {
            closing(PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics("transfers").setTransactionChecker(
                half -> Set.of("t1", "t3").contains(key(half)) ? TransactionResolution.COMMIT : TransactionResolution.ROLLBACK).build());
            exercise.awaitSolved();
        }
    }

    @Test
    void twoServices() throws Exception {
        try (Exercise exercise = start(8)) {
            for (String service : List.of("stock", "mail")) {
                push(service, "sales", "*", sale -> report(sale, service));
            }
            exercise.awaitSolved();
        }
    }

    private Exercise start(int number) throws Exception {
        Assumptions.assumeFalse(Oracle.client4(), "this client has no gRPC");
        Exercise exercise = new Exercise(home, number);
        configuration = ClientConfiguration.newBuilder().setEndpoints(exercise.grpc).setRequestTimeout(SOON).build();
        producer = closing(PROVIDER.newProducerBuilder().setClientConfiguration(configuration).build());
        return exercise;
    }

    private void push(String group, String topic, String tag, MessageListener listener) throws ClientException {
        closing(PROVIDER.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, new FilterExpression(tag))).setMessageListener(listener).build());
    }

    private SimpleConsumer simple(String group, String topic) throws ClientException {
        return closing(PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(group)
            .setAwaitDuration(SOON).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build());
    }

    private static MessageView next(SimpleConsumer consumer) {
        return Until.gives("a message comes", Exercise.LIMIT, () -> consumer.receive(1, Duration.ofMinutes(5)).get(0));
    }

    private ConsumeResult report(MessageView message, String work) {
        try {
            producer.send(to("done", work).setKeys(key(message)).build());
            return ConsumeResult.SUCCESS;
        } catch (ClientException cause) {
            throw new IllegalStateException(cause);
        }
    }

    private static String key(MessageView message) {
        return message.getKeys().iterator().next();
    }
}
