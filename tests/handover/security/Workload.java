import java.lang.reflect.Field;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.impl.consumer.DefaultMQPushConsumerImpl;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/**
 * The application whose permissions are recorded: user {@code shop} sends, also in a transaction, and user {@code billing}
 * consumes with a retry, a dead letter, in order and by POP. It fails on any denial, also one that the client would hide.
 */
@SuppressWarnings("deprecation")
final class Workload {
    /** Only Apache 5.3.3 needs Get, the half topic, CLIENT_INNER_PRODUCER and popping_Jobs. */
    static final Set<String> LEAST_PRIVILEGES = Set.of(
        "shop Pub Topic:Orders", "shop Pub Topic:Steps", "shop Pub Topic:Payments", "shop Pub Topic:Jobs", "shop Pub Topic:RMQ_SYS_TRANS_HALF_TOPIC",
        "billing Sub,Get Topic:Orders", "billing Sub Topic:Steps", "billing Sub Topic:Payments", "billing Sub Topic:Jobs",
        "billing Sub Topic:%DLQ%pushing", "billing Sub Group:pushing", "billing Sub Group:repairing", "billing Sub Group:ordering",
        "billing Sub Group:popping", "billing Sub Group:CLIENT_INNER_PRODUCER", "billing Sub Group:popping_Jobs");

    private static final int NO_PERMISSION = 16;
    private static final int ACK_MESSAGE = 200_051;
    private static final List<String> EXPECTED = List.of("pushed order 0", "pushed order 1", "dead letter order", "ordered step",
        "checked payment", "ordered payment", "popped job 0", "popped job 1", "POP retry acknowledged");

    private final Node node;
    private final Set<String> events = ConcurrentHashMap.newKeySet();
    private final Set<String> denials = ConcurrentHashMap.newKeySet();
    private final CountDownLatch done = new CountDownLatch(EXPECTED.size());
    private final List<DefaultMQPushConsumer> consumers = new ArrayList<>();

    Workload(Node node) {
        this.node = node;
    }

    /** What an operator creates before the application starts. */
    static void setUp(Node node) throws Exception {
        for (String topic : List.of("Orders", "Steps", "Payments", "Jobs", "%RETRY%pushing", "%DLQ%pushing")) {
            node.setUp(Node.createTopic(topic));
        }
        node.setUp(new Node.Request(401, "{'topic':'Jobs','consumerGroup':'popping','mode':'POP','popShareQueueNum':0}"));
    }

    void run() throws Exception {
        TransactionMQProducer producer = producer();
        producer.send(message("Orders", "order"));
        producer.send(message("Steps", "hopeless"));
        producer.send(message("Steps", "step"));
        producer.send(message("Jobs", "job"));
        producer.sendMessageInTransaction(message("Payments", "payment"), null);
        startConsumers();
        // Apache 5.3.3 requires Get for this, where rmq-lite also accepts Sub.
        consumers.get(0).maxOffset(new MessageQueue("Orders", "broker-a", 0));
        boolean isComplete = done.await(60, TimeUnit.SECONDS);
        // Side by side, because each takes up to three seconds. Shutting down also unlocks queues and unregisters.
        List<Thread> stopping = new ArrayList<>(List.of(new Thread(producer::shutdown)));
        consumers.forEach(consumer -> stopping.add(new Thread(consumer::shutdown)));
        stopping.forEach(Thread::start);
        for (Thread thread : stopping) {
            thread.join();
        }
        Scene.check(denials.isEmpty(), node.name + " denied: " + denials);
        Scene.check(isComplete, "on " + node.name + " only " + events + " of " + EXPECTED + " happened");
    }

    private TransactionMQProducer producer() throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer("shop", signer("shop"));
        producer.setNamesrvAddr(node.namesrv);
        producer.setSendMsgTimeout(20_000);
        producer.setHeartbeatBrokerInterval(1_000);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object state) {
                return LocalTransactionState.UNKNOW;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                happened("checked " + text(message));
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        return producer;
    }

    private void startConsumers() throws Exception {
        consumer("pushing", "Orders").registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            happened("pushed " + text(batch.get(0)) + " " + batch.get(0).getReconsumeTimes());
            context.setDelayLevelWhenNextConsume(batch.get(0).getReconsumeTimes() == 0 ? 1 : -1);
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        });
        consumer("repairing", "%DLQ%pushing").registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            happened("dead letter " + text(batch.get(0)));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        // The message behind the hopeless one arrives only if that one can be sent to the dead-letter queue.
        DefaultMQPushConsumer ordering = consumer("ordering", "Steps", "Payments");
        ordering.setMaxReconsumeTimes(0);
        ordering.registerMessageListener((MessageListenerOrderly) (batch, context) -> {
            happened("ordered " + text(batch.get(0)));
            return text(batch.get(0)).equals("hopeless") ? ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT : ConsumeOrderlyStatus.SUCCESS;
        });
        DefaultMQPushConsumer popping = consumer("popping", "Jobs");
        popping.setClientRebalance(false);
        // The client has no setting for the seconds until the first POP retry, which are 10.
        Field delays = DefaultMQPushConsumerImpl.class.getDeclaredField("popDelayLevel");
        delays.setAccessible(true);
        ((int[]) delays.get(popping.getDefaultMQPushConsumerImpl()))[0] = 1;
        popping.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            happened("popped " + text(batch.get(0)) + " " + batch.get(0).getReconsumeTimes());
            return batch.get(0).getReconsumeTimes() == 0 ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        for (DefaultMQPushConsumer consumer : consumers) {
            consumer.start();
        }
    }

    private DefaultMQPushConsumer consumer(String group, String... topics) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group, signer("billing"), new AllocateMessageQueueAveragely());
        consumer.setNamesrvAddr(node.namesrv);
        consumer.setMqClientApiTimeout(20_000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        for (String topic : topics) {
            consumer.subscribe(topic, "*");
        }
        consumers.add(consumer);
        return consumer;
    }

    /** Signs requests, and watches the responses. */
    private RPCHook signer(String user) {
        RPCHook signer = Node.Caller.of(user).signer();
        return new RPCHook() {
            @Override
            public void doBeforeRequest(String address, RemotingCommand request) {
                signer.doBeforeRequest(address, request);
            }

            @Override
            public void doAfterResponse(String address, RemotingCommand request, RemotingCommand response) {
                if (response != null && response.getCode() == NO_PERMISSION) {
                    denials.add("request " + request.getCode() + ": " + response.getRemark());
                }
                if (request.getCode() == ACK_MESSAGE) {
                    happened("POP retry acknowledged");
                }
            }
        };
    }

    private void happened(String event) {
        if (events.add(event) && EXPECTED.contains(event)) {
            done.countDown();
        }
    }

    private static Message message(String topic, String body) {
        return new Message(topic, body.getBytes(StandardCharsets.UTF_8));
    }

    private static String text(Message message) {
        return new String(message.getBody(), StandardCharsets.UTF_8);
    }
}
