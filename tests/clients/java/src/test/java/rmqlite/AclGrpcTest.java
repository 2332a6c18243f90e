package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rmqlite.GrpcTest.PROVIDER;
import static rmqlite.GrpcTest.to;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientConfigurationBuilder;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.client.java.exception.UnauthorizedException;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** The gRPC client against a secured server. It uses TLS, which is its default. */
class AclGrpcTest extends SecuredTest {
    private static final String TOPIC = "SecuredOrders";
    private static final String GROUP = "SecuredBilling";

    @BeforeEach
    void needsFive() {
        Assumptions.assumeFalse(Oracle.client4(), "this client has no gRPC");
    }

    private static ClientConfiguration signed(Server server, String user) {
        return signed(server, user, user + "-secret");
    }

    private static ClientConfiguration signed(Server server, String user, String secret) {
        return unsigned(server).setCredentialProvider(new StaticSessionCredentialsProvider(user, secret)).build();
    }

    private static ClientConfigurationBuilder unsigned(Server server) {
        return ClientConfiguration.newBuilder().setEndpoints(server.grpc()).setRequestTimeout(Duration.ofSeconds(10));
    }

    private Producer grpcProducer(ClientConfiguration configuration, String... topics) throws ClientException {
        return closing(PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(topics)
            .setTransactionChecker(half -> GrpcTest.text(half).equals("checked") ? TransactionResolution.COMMIT : TransactionResolution.UNKNOWN)
            .build());
    }

    private SimpleConsumer simpleConsumer(ClientConfiguration configuration, String group, String topic) throws ClientException {
        return closing(PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(group)
            .setAwaitDuration(SOON).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build());
    }

    private void pushConsumer(Server server, MessageListener listener) throws ClientException {
        closing(PROVIDER.newPushConsumerBuilder().setClientConfiguration(signed(server, "consumer")).setConsumerGroup(GROUP)
            .setSubscriptionExpressions(Map.of(TOPIC, FilterExpression.SUB_ALL)).setMessageListener(listener).build());
    }

    /** Each case gets a thread, because a client that cannot start retries with pauses. */
    private static CompletableFuture<Void> denied(String remark, Executable request) {
        return CompletableFuture.runAsync(() -> {
            Throwable thrown = assertThrows(Exception.class, request);
            Throwable cause = thrown;
            while (cause != null && !(cause instanceof UnauthorizedException)) {
                cause = cause.getCause();
            }
            assertNotNull(cause, thrown::toString);
            assertTrue(cause.getMessage().contains("response-code=40100] " + remark), cause.getMessage());
        }, task -> new Thread(task).start());
    }

    @Test
    void deniedClientsGetApachesCodeAndRemark() throws Exception {
        Server server = securedServer();
        Producer producer = grpcProducer(signed(server, "producer"));
        CompletableFuture.allOf(
            denied("username cannot be null.", () -> grpcProducer(unsigned(server).build(), TOPIC)),
            denied("check signature failed.", () -> grpcProducer(signed(server, "producer", "wrong"), TOPIC)),
            denied("User:stranger is not found.", () -> grpcProducer(signed(server, "stranger"), TOPIC)),
            denied(noPermission("producer", "Topic:Payroll"), () -> producer.send(to("Payroll", "denied").build())),
            denied(noPermission("consumer", "Topic:Payroll"), () -> simpleConsumer(signed(server, "consumer"), GROUP, "Payroll"))).get();
    }

    @Test
    void runningClientsLoseARevokedPermission() throws Exception {
        Server server = securedServer();
        administer(server, "createUser -u intern -p intern-secret");
        administer(server, "createAcl -s User:intern -r Topic:" + TOPIC + ",Group:" + GROUP + " -a Pub,Sub -d Allow");
        Producer producer = grpcProducer(signed(server, "intern"), TOPIC);
        SimpleConsumer consumer = simpleConsumer(signed(server, "intern"), GROUP, TOPIC);
        producer.send(to(TOPIC, "allowed").build());
        MessageView received = receive(consumer);
        administer(server, "updateAcl -s User:intern -r Topic:" + TOPIC + " -a Sub -d Allow");
        administer(server, "deleteAcl -s User:intern -r Group:" + GROUP);
        denied(noPermission("intern", "Topic:" + TOPIC), () -> producer.send(to(TOPIC, "denied").build())).get();
        denied(noPermission("intern", "Group:" + GROUP), () -> receive(consumer)).get();
        denied(noPermission("intern", "Group:" + GROUP), () -> consumer.ack(received)).get();
    }

    private static void administer(Server server, String command) {
        Mqadmin.runSigned(server, as("admin"), (command + " -b " + server.broker()).split(" ")).says("success");
    }

    /** The client ignores why its telemetry stream fails, and times out; only the server names the missing permission. */
    @Test
    void aConsumerOfAForbiddenGroupDoesNotStart() throws Exception {
        Server server = securedServer();
        assertThrows(IllegalStateException.class, () -> simpleConsumer(signed(server, "consumer"), "Auditors", TOPIC));
        assertTrue(denials(server).toString().contains("is denied Sub on Group:Auditors"), server.log());
    }

    @Test
    void aSimpleConsumerNeedsOnlySubUnderEnforcedTls() throws Exception {
        Server server = securedServer("--tls", "enforcing");
        grpcProducer(signed(server, "producer"), TOPIC).send(to(TOPIC, "first").build());
        SimpleConsumer consumer = simpleConsumer(signed(server, "consumer"), GROUP, TOPIC);
        consumer.changeInvisibleDuration(receive(consumer), Duration.ofSeconds(1));
        MessageView again = receive(consumer);
        assertEquals(2, again.getDeliveryAttempt());
        consumer.ack(again);
        assertNoDenial(server);
    }

    private static MessageView receive(SimpleConsumer consumer) throws ClientException {
        return consumer.receive(1, Duration.ofSeconds(60)).get(0);
    }

    @Test
    void retriesAndDeadLettersNeedOnlySub() throws Exception {
        Server server = securedServer();
        List<Integer> attempts = new CopyOnWriteArrayList<>();
        pushConsumer(server, message -> {
            attempts.add(message.getDeliveryAttempt());
            return ConsumeResult.FAILURE;
        });
        grpcProducer(signed(server, "producer"), TOPIC).send(to(TOPIC, "hopeless").build());
        Until.holds("the first retry", SOON, () -> attempts.size() >= 2);
        server.advance("24h");
        awaitStored(server, "%DLQ%" + GROUP, "hopeless");
        assertNoDenial(server);
    }

    /** The client itself forwards a FIFO message to the dead-letter queue. */
    @Test
    void fifoConsumptionNeedsOnlySub() throws Exception {
        Server server = securedServer();
        administer(server, "updateSubGroup -g " + GROUP + " -o true -r 0");
        Producer producer = grpcProducer(signed(server, "producer"), TOPIC);
        for (String body : List.of("first", "hopeless", "last")) {
            producer.send(to(TOPIC, body).setMessageGroup("customer").build());
        }
        List<String> attempts = new CopyOnWriteArrayList<>();
        pushConsumer(server, message -> {
            attempts.add(GrpcTest.text(message));
            return GrpcTest.text(message).equals("hopeless") ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
        });
        Until.holds("all are consumed in order", SOON, () -> attempts.equals(List.of("first", "hopeless", "last")));
        awaitStored(server, "%DLQ%" + GROUP, "hopeless");
        assertNoDenial(server);
    }

    @Test
    void transactionsAndTheirChecksNeedOnlyPub() throws Exception {
        Server server = securedServer();
        Producer producer = grpcProducer(signed(server, "producer"), TOPIC);
        Transaction transaction = producer.beginTransaction();
        producer.send(to(TOPIC, "committed").build(), transaction);
        transaction.commit();
        producer.send(to(TOPIC, "checked").build(), producer.beginTransaction());
        awaitStored(server, TOPIC, "committed", "checked");
        assertNoDenial(server);
    }

    @Test
    void aServerWithoutAclIgnoresCredentials() throws Exception {
        Assumptions.assumeFalse(Server.shared().isApache(), "the stand-in for Apache has no proxy");
        ClientConfiguration stranger = signed(Server.shared(), "stranger");
        String topic = Names.unique("open");
        grpcProducer(stranger, topic).send(to(topic, "signed").build());
        assertEquals("signed", GrpcTest.text(receive(simpleConsumer(stranger, Names.unique("g"), topic))));
    }
}
