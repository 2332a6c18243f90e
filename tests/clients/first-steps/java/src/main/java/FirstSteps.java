import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.concurrent.CountDownLatch;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

public class FirstSteps {
    public static void main(String[] args) throws Exception {
        String server = System.getenv().getOrDefault("NAMESRV_ADDR", "127.0.0.1:9876");
        CountDownLatch received = new CountDownLatch(1);

        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("billing");
        consumer.setNamesrvAddr(server);
        consumer.subscribe("sales", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> System.out.println("received " + new String(message.getBody(), UTF_8)));
            received.countDown();
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();

        DefaultMQProducer producer = new DefaultMQProducer("shop");
        producer.setNamesrvAddr(server);
        producer.start();
        producer.send(new Message("sales", "order 1".getBytes(UTF_8)));

        received.await();
        producer.shutdown();
        consumer.shutdown();
    }
}
