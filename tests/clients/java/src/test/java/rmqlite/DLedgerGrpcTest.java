package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static rmqlite.GrpcTest.PROVIDER;
import static rmqlite.RaftGroup.BOUND;

import com.alibaba.fastjson.JSON;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The client of 5.x, which speaks gRPC and knows one address only, goes on over a change of leader. */
class DLedgerGrpcTest extends ClientTest {
    private static final Duration INVISIBLE = Duration.ofSeconds(3);

    private final String topic = Names.unique("grpc");
    private final Set<String> pushed = ConcurrentHashMap.newKeySet();
    /** What the simple consumer was given, with repetitions. */
    private final List<String> received = new ArrayList<>();
    private Producer producer;
    private SimpleConsumer simple;

    @BeforeEach
    void once() {
        Assumptions.assumeFalse(Oracle.client4(), "this client has no gRPC");
        Assumptions.assumeFalse(Server.shared().isApache(), "the stand-in for Apache has no proxy");
    }

    /** With {@code start --raft 3} the endpoint is the process's, whoever leads. */
    @Test
    void theEndpointFollowsTheLeader() {
        Server server = closing(Server.own("--raft", "3"));
        connect(server.grpc());
        goOnOver(() -> {
            String leader = Until.gives("somebody leads", BOUND,
                () -> JSON.parseObject(server.get("/api/v1/replication")).getJSONObject("raft").getString("leader"));
            server.post("/api/v1/replication", "{\"stop\": \"" + leader + "\"}", 200);
        });
    }

    /** With three processes {@code mqproxy} finds the next leader, whether the former one has ended or follows now. */
    @Test
    void mqproxyFindsTheNextLeader() throws Exception {
        RaftGroup group = closing(new RaftGroup());
        connect(group.startProxy());
        for (RaftGroup.End how : RaftGroup.End.values()) {
            goOnOver(() -> group.endLeader(how).startAgain());
        }
        goOnOver(() -> {
            Server former = group.leader();
            Until.holds("another member leads", BOUND, () -> {
                new ProcessBuilder(System.getenv("RMQ_LITE_BIN"), "raft", "transfer", "-n", former.namesrv()).start().waitFor();
                return group.leader() != former;
            });
        });
    }

    private void connect(String endpoint) {
        var configuration = ClientConfiguration.newBuilder().setEndpoints(endpoint).setRequestTimeout(Duration.ofSeconds(10)).build();
        var all = Map.of(topic, FilterExpression.SUB_ALL);
        producer = closing(Until.gives("a producer starts", BOUND,
            PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).setMaxAttempts(1)::build));
        simple = closing(Until.gives("a simple consumer starts", BOUND,
            PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(Names.unique("simple"))
                .setAwaitDuration(Duration.ofSeconds(1)).setSubscriptionExpressions(all)::build));
        closing(Until.gives("a push consumer starts", BOUND,
            PROVIDER.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(Names.unique("push"))
                .setSubscriptionExpressions(all).setMessageListener(message -> {
                    pushed.add(GrpcTest.text(message));
                    return ConsumeResult.SUCCESS;
                })::build));
    }

    /** All three clients work after the change; of two messages received before it, the one not acknowledged comes again. */
    private void goOnOver(Runnable change) {
        String done = Until.gives("a message is acknowledged while it is invisible", BOUND, () -> {
            String body = send("done");
            long began = System.nanoTime();
            simple.ack(receive(body));
            return System.nanoTime() - began < INVISIBLE.toNanos() ? body : null;
        });
        String open = send("open");
        Until.gives("another one is received", BOUND, () -> receive(open));
        Until.holds("the push consumer has both", BOUND, () -> pushed.containsAll(List.of(done, open)));

        change.run();

        String after = send("after");
        Until.holds("the push consumer goes on", BOUND, () -> pushed.contains(after));
        Until.gives("what was not acknowledged comes again", BOUND, () -> receive(open));
        Until.holds("the simple consumer goes on", BOUND, () -> received.contains(after) || receive(after) != null);
        assertEquals(1, Collections.frequency(received, done), "deliveries of what was acknowledged, among " + received);
    }

    /** Sends until a message is acknowledged, and returns its body. */
    private String send(String what) {
        return Until.gives("a send succeeds", BOUND, () -> {
            String body = Names.unique(what);
            producer.send(GrpcTest.to(topic, body).build());
            return body;
        });
    }

    /** Receives until the message with this body comes; others are acknowledged unless they are to stay open. */
    private MessageView receive(String body) throws ClientException {
        for (long began = System.nanoTime(); System.nanoTime() - began < BOUND.toNanos(); ) {
            for (MessageView message : simple.receive(1, Duration.ofSeconds(10))) {
                received.add(GrpcTest.text(message));
                if (GrpcTest.text(message).equals(body)) {
                    // A receive may not ask for so short a time.
                    simple.changeInvisibleDuration(message, INVISIBLE);
                    return message;
                } else if (!GrpcTest.text(message).startsWith("open")) {
                    simple.ack(message);
                }
            }
        }
        throw new AssertionError(body + " does not come, only " + received);
    }
}
