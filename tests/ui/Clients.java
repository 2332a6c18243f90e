import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageRequestMode;

/**
 * Apache's own clients, driven by clients.test.js: each line of the input is a command, and is answered by a line that begins with
 * "=". Any other line is a group and the body that it has got. A body says how it is treated: "dead…" is given up and "retry…"
 * retried in two hours, both only the first time; "stuck…" holds up an ordered queue; "asked…" is committed when the broker asks.
 */
public final class Clients implements TransactionListener {
    private final TransactionMQProducer producer = new TransactionMQProducer("shop");
    private final Map<String, DefaultMQPushConsumer> consumers = new HashMap<>();
    private final Set<String> seen = ConcurrentHashMap.newKeySet();

    public static void main(String[] arguments) throws Exception {
        Clients clients = new Clients(arguments[0]);
        System.out.println("= ready");
        for (Scanner lines = new Scanner(System.in, UTF_8); lines.hasNextLine(); ) {
            try {
                System.out.println("= " + clients.obey(lines.nextLine().split(" ")));
            } catch (Exception e) {
                System.out.println(("= failed: " + e + ", " + e.getCause()).replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    private Clients(String namesrv) throws Exception {
        producer.setNamesrvAddr(namesrv);
        producer.setInstanceName("shop");
        producer.setSendMsgTimeout(20_000);
        producer.setMqClientApiTimeout(20_000);
        producer.setTransactionListener(this);
        producer.start();
    }

    private Object obey(String[] words) throws Exception {
        switch (words[0]) {
            case "send":
                return producer.send(message(words)).getSendStatus();
            case "half":
                return producer.sendMessageInTransaction(message(words), null).getSendStatus();
            case "queues":
                return producer.fetchPublishMessageQueues(words[1]).size();
            case "consume":
            case "order":
                consume(words[1], words[2], words[0]);
                return "OK";
            case "pop":
                producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl()
                    .setMessageRequestMode(words[3], words[2], words[1], MessageRequestMode.POP, 0, 20_000);
                consume(words[1], words[2], words[0]);
                return "OK";
            case "stop":
                consumers.remove(words[1]).shutdown();
                return "OK";
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }

    /** Makes a message of topic, body, and perhaps a delay level. The body is its key, too. */
    private static Message message(String[] words) {
        Message message = new Message(words[1], null, words[2], words[2].getBytes(UTF_8));
        if (words.length > 3) {
            message.setDelayTimeLevel(Integer.parseInt(words[3]));
        }
        return message;
    }

    private void consume(String group, String topic, String how) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setInstanceName(group);
        consumer.setMqClientApiTimeout(20_000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        // With one thread a queue is told in its order, so a later message shows that an earlier one will not come.
        consumer.setConsumeThreadMin(1);
        consumer.setConsumeThreadMax(1);
        consumer.setAwaitTerminationMillisWhenShutdown(20_000);
        consumer.setPersistConsumerOffsetInterval(500);
        consumer.subscribe(topic, "*");
        consumer.setClientRebalance(!how.equals("pop"));
        if (how.equals("order")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                context.setSuspendCurrentQueueTimeMillis(30_000);
                boolean isStuck = tell(group, messages.get(0)).startsWith("stuck");
                return isStuck ? ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT : ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                String body = tell(group, messages.get(0));
                context.setDelayLevelWhenNextConsume(body.startsWith("dead") ? -1 : 18);
                boolean fails = body.matches("(dead|retry).*") && seen.add(body);
                return fails ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        }
        consumer.start();
        consumers.put(group, consumer);
    }

    private static String tell(String group, MessageExt message) {
        String body = new String(message.getBody(), UTF_8);
        System.out.println(group + " " + body);
        return body;
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        return LocalTransactionState.UNKNOW;
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return message.getKeys().startsWith("asked") ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.UNKNOW;
    }
}
