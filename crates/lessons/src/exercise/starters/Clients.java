import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Objects;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/** Creates the clients for Exercise.java and runs it. This file needs no changes. */
public class Clients implements AutoCloseable {
    final DefaultMQProducer producer = new DefaultMQProducer("learner");
    private final Deque<Runnable> shutdowns = new ArrayDeque<>();

    public static void main(String[] args) throws Exception {
        String namesrv = Objects.requireNonNull(System.getenv("NAMESRV_ADDR"), "set NAMESRV_ADDR as shown by the exercise");
        try (Clients clients = new Clients(namesrv)) {
            System.out.println("Running. Press Enter in the exercise's terminal to check, or here to stop.");
            System.in.read();
        }
        // An orderly consumer leaves a thread running after its shutdown.
        System.exit(0);
    }

    public Clients(String namesrv) throws Exception {
        producer.setNamesrvAddr(namesrv);
        producer.setSendMsgTimeout(10_000);
        producer.start();
        shutdowns.push(producer::shutdown);
        Exercise.run(this);
    }

    static Message message(String topic, String key, String body) {
        return new Message(topic, null, key, body.getBytes(UTF_8));
    }

    static String text(Message message) {
        return new String(message.getBody(), UTF_8);
    }

    /** Reports finished work to the exercise. */
    void report(String key, String work) {
        try {
            producer.send(message("done", key, work));
            System.out.println(key + ": " + work);
        } catch (Exception cause) {
            throw new IllegalStateException(cause);
        }
    }

    /** Returns a consumer that is not started yet. */
    DefaultMQPushConsumer consumer(String group) {
        var consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setAwaitTerminationMillisWhenShutdown(10_000);
        shutdowns.push(consumer::shutdown);
        return consumer;
    }

    /** Starts a producer that answers transaction checks. */
    void transactionProducer(String group, String topic, TransactionListener listener) throws Exception {
        var teller = new TransactionMQProducer(group);
        teller.setNamesrvAddr(producer.getNamesrvAddr());
        teller.setTransactionListener(listener);
        teller.start();
        shutdowns.push(teller::shutdown);
        // Otherwise the broker would learn of this producer only after its first send.
        var connection = MQClientManager.getInstance().getOrCreateMQClientInstance(teller);
        connection.updateTopicRouteInfoFromNameServer(topic);
        connection.sendHeartbeatToAllBrokerWithLock();
    }

    @Override
    public void close() {
        shutdowns.forEach(Runnable::run);
    }
}
