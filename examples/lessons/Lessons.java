import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

/** The lessons' snippets for rocketmq-client: {@code Lessons SNIPPET TOPIC GROUP}. Reads the address from NAMESRV_ADDR. */
public class Lessons {
  /** The usual 3 s are too short for a JVM that starts on a busy machine. */
  static final int LIMIT_MS = 30_000;
  /** How soon a new master is found; 30 s by default. */
  static final int ROUTE_MS = 1_000;
  /** Simulates a database that all producers of the group share. */
  static final Set<String> booked = ConcurrentHashMap.newKeySet();

  public static void main(String[] args) throws Exception {
    if (List.of("consume", "orderly", "broadcast").contains(args[0])) {
      consume(args[0], args[1], args[2]);
      return;
    }
    var producer = new TransactionMQProducer(args[2]);
    producer.setTransactionListener(new Books());
    producer.setSendMsgTimeout(LIMIT_MS);
    producer.setMqClientApiTimeout(LIMIT_MS);
    producer.setPollNameServerInterval(ROUTE_MS);
    producer.start();
    if (args[0].equals("send-again")) count(producer, args[1]);
    for (int step = 1; step <= (args[0].equals("send-by-key") ? 4 : 1); step++) {
      for (String key : List.of("A", "B", "C")) {
        send(args[0], producer, new Message(args[1], null, key, String.valueOf(step).getBytes(UTF_8)), key);
      }
    }
  }

  /** Sends 1, 2, 3 and so on, forever. */
  static void count(DefaultMQProducer producer, String topic) throws InterruptedException {
    for (int number = 1; ; number++) {
      var key = List.of("C", "A", "B").get(number % 3);
      var message = new Message(topic, null, key, String.valueOf(number).getBytes(UTF_8));
      // snippet send-again
      for (boolean safe = false; !safe; Thread.sleep(200)) {
        try {
          var status = producer.send(message).getSendStatus();
          safe = status == SendStatus.SEND_OK;
        } catch (Exception e) { System.err.println(e); }
      }
      // end
    }
  }

  static void send(String snippet, TransactionMQProducer producer, Message message, String key) throws Exception {
    switch (snippet) {
      case "send":
        // snippet send
        SendResult sent = producer.send(message);
        if (sent.getSendStatus() != SendStatus.SEND_OK)
          throw new IllegalStateException("send failed: " + sent);
        // end
        break;
      case "send-by-key":
        // snippet send-by-key
        producer.send(message, new SelectMessageQueueByHash(), key);
        // end
        break;
      case "transaction":
        // snippet transaction
        // Sends a half message, then calls executeLocalTransaction.
        producer.sendMessageInTransaction(message, null);
        // end
        break;
      case "delay-level":
        // snippet delay-level
        message.setDelayTimeLevel(5); // 1s 5s 10s 30s 1m ... 2h
        producer.send(message);
        // end
        break;
      case "deliver-at":
        long due = System.currentTimeMillis() + 60_000;
        // snippet deliver-at
        message.setDeliverTimeMs(due);
        producer.send(message);
        // end
        break;
      default:
        throw new IllegalArgumentException("unknown snippet: " + snippet);
    }
  }

  /** A is booked, B fails, and C is booked but its outcome is reported as unknown. */
  static class Books implements TransactionListener {
    public LocalTransactionState executeLocalTransaction(Message half, Object argument) {
      if (half.getKeys().equals("B")) return LocalTransactionState.ROLLBACK_MESSAGE;
      booked.add(half.getKeys());
      return half.getKeys().equals("A") ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.UNKNOW;
    }

    public LocalTransactionState checkLocalTransaction(MessageExt half) {
      // snippet check
      // In TransactionListener.checkLocalTransaction:
      return booked.contains(half.getKeys())
        ? LocalTransactionState.COMMIT_MESSAGE
        : LocalTransactionState.ROLLBACK_MESSAGE;
      // end
    }
  }

  static void consume(String snippet, String topic, String group) throws Exception {
    var consumer = new DefaultMQPushConsumer(group);
    consumer.setMqClientApiTimeout(LIMIT_MS);
    consumer.setPollNameServerInterval(ROUTE_MS);
    consumer.subscribe(topic, "*");
    if (snippet.equals("broadcast")) {
      // snippet broadcast
      consumer.setMessageModel(MessageModel.BROADCASTING);
      // end
    }
    if (snippet.equals("orderly")) {
      // snippet orderly
      MessageListenerOrderly listener = (batch, context) ->
        handle(batch) ? ConsumeOrderlyStatus.SUCCESS
          : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
      consumer.registerMessageListener(listener);
      // end
    } else {
      // snippet consume
      MessageListenerConcurrently listener = (batch, context) ->
        handle(batch) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS
          : ConsumeConcurrentlyStatus.RECONSUME_LATER;
      consumer.registerMessageListener(listener);
      // end
    }
    consumer.start();
  }

  static boolean handle(List<MessageExt> batch) {
    return batch.stream().noneMatch(message -> new String(message.getBody(), UTF_8).equals("bad"));
  }
}
