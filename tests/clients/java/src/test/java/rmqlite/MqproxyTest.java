package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static rmqlite.GrpcTest.PROVIDER;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Clients of both protocols use two masters through one {@code mqproxy}, as in Apache's compose file. */
class MqproxyTest extends ClientTest {
    private static final Duration BOUND = Duration.ofSeconds(60);
    private static final List<String> MASTERS = List.of("broker-a", "broker-b");

    private final String topic = Names.unique("proxied");
    private final String liteTopic = Names.unique("rooms");
    private String grpc;
    private String remoting;

    @BeforeEach
    void startCluster() throws Exception {
        Path dir = Files.createTempDirectory("rmq-clients-");
        String host = Server.ownHost();
        Server namesrv = closing(Server.with(Files.createDirectory(dir.resolve("namesrv")), null, List.of(), "namesrv",
            "--bind", host, "--port", "0", "--set", "kvConfigPath=" + dir.resolve("kv.json")));
        for (String name : MASTERS) {
            Path own = Files.createDirectory(dir.resolve(name));
            Path file = Files.writeString(own.resolve("broker.conf"), String.join("\n", "brokerName=" + name, "brokerIP1=" + host,
                "listenPort=0", "storePathRootDir=" + own.resolve("store"), "transactionTimeOut=1", "transactionCheckInterval=200",
                "transactionCheckMax=100000"));
            Server master = closing(Server.with(own, namesrv.namesrv(), List.of(), "broker", "-c", file.toString(),
                "-n", namesrv.namesrv(), "--bind", host));
            for (String created : List.of(topic, liteTopic)) {
                assertEquals(0, Raw.once(master.broker(), 17, "topic", created, "defaultTopic", "TBW102", "readQueueNums", 1,
                    "writeQueueNums", 1, "perm", 6, "topicFilterType", "SINGLE_TAG", "order", false,
                    "attributes", created.equals(topic) ? "" : "+message.type=LITE").getCode());
                Until.holds(name + " has registered " + created, BOUND, () -> new String(
                    Raw.once(namesrv.namesrv(), Raw.GET_ROUTEINFO_BY_TOPIC, "topic", created).getBody()).contains(name));
            }
        }
        Path mqproxy = Files.createSymbolicLink(dir.resolve("mqproxy"), Path.of(System.getenv("RMQ_LITE_BIN")).toAbsolutePath());
        Path output = dir.resolve("mqproxy.out");
        Process proxy = new ProcessBuilder(mqproxy.toString(), "-n", namesrv.namesrv(), "--bind", host, "--grpc-port", "0")
            .redirectOutput(output.toFile()).redirectError(dir.resolve("mqproxy.log").toFile()).start();
        Runtime.getRuntime().addShutdownHook(new Thread(proxy::destroyForcibly));
        closing(proxy::destroy);
        Until.holds("mqproxy is ready", BOUND, () -> Files.readString(output).contains("startup successfully"));
        grpc = Files.readAllLines(output).get(0).split(" ")[0];
        remoting = Files.readAllLines(output).get(1).split(" ")[0];
    }

    @Test
    void grpcClientsUseBothMasters() throws Exception {
        Assumptions.assumeFalse(Oracle.client4(), "this client has no gRPC");
        var configuration = ClientConfiguration.newBuilder().setEndpoints(grpc).setRequestTimeout(Duration.ofSeconds(10)).build();
        var all = Map.of(topic, FilterExpression.SUB_ALL);
        Set<String> pushed = ConcurrentHashMap.newKeySet();
        Producer producer = closing(PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic, liteTopic)
            .setTransactionChecker(message -> TransactionResolution.COMMIT).build());
        closing(PROVIDER.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(Names.unique("push"))
            .setSubscriptionExpressions(all).setMessageListener(message -> {
                pushed.add(GrpcTest.text(message));
                return ConsumeResult.SUCCESS;
            }).build());
        LitePushConsumer lite = closing(PROVIDER.newLitePushConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup(Names.unique("lite")).bindTopic(liteTopic).setMessageListener(message -> {
                pushed.add(GrpcTest.text(message));
                return ConsumeResult.SUCCESS;
            }).build());
        SimpleConsumer simple = closing(PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup(Names.unique("simple")).setAwaitDuration(Duration.ofMillis(200)).setSubscriptionExpressions(all).build());

        Set<String> sent = new HashSet<>();
        Set<String> rooms = new HashSet<>();
        for (int number = 0; number < 8; number++) {
            String room = "room" + number;
            lite.subscribeLite(room);
            producer.send(GrpcTest.to(liteTopic, room).setLiteTopic(room).build());
            rooms.add(room);
            // Only a transaction check commits it.
            producer.send(GrpcTest.to(topic, "half" + number).build(), producer.beginTransaction());
            sent.add("half" + number);
        }
        Set<String> received = new HashSet<>();
        Set<String> masters = new HashSet<>();
        Until.holds("the simple consumer has all messages", BOUND, () -> {
            for (MessageView message : simple.receive(16, Duration.ofSeconds(30))) {
                simple.ack(message);
                received.add(GrpcTest.text(message));
                masters.add(((org.apache.rocketmq.client.java.message.MessageViewImpl) message).getReceiptHandle().split(" ")[5]);
            }
            return received.equals(sent);
        });
        assertEquals(Set.copyOf(MASTERS), masters);
        Until.holds("the push consumers have all messages", BOUND, () -> pushed.containsAll(sent) && pushed.containsAll(rooms));
    }

    @Test
    void remotingClientsUseBothMasters() throws Exception {
        DefaultMQPushConsumer consumer = newPushConsumer(Server.shared(), Names.unique("orderly"));
        consumer.setNamesrvAddr(remoting);
        consumer.subscribe(topic, "*");
        Received received = new Received(consumer, true);
        consumer.start();

        TransactionMQProducer producer = new TransactionMQProducer(Names.unique("pg"));
        introduce(producer, Server.shared(), "p");
        producer.setNamesrvAddr(remoting);
        producer.setSendMsgTimeout(10_000);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.UNKNOW;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        closing(producer::shutdown);
        producer.start();
        List<String> sent = new ArrayList<>();
        Set<String> masters = new HashSet<>();
        for (MessageQueue queue : producer.fetchPublishMessageQueues(topic)) {
            String name = queue.getBrokerName();
            producer.send(message(topic, "for " + name), queue);
            masters.add(producer.sendMessageInTransaction(message(topic, "half " + name), null).getMessageQueue().getBrokerName());
            sent.addAll(List.of("for " + name, "half " + name));
        }
        assertEquals(Set.copyOf(MASTERS), masters);
        received.awaitAll(sent, BOUND);
    }
}
