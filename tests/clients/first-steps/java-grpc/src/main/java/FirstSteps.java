import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.producer.Producer;

public class FirstSteps {
    public static void main(String[] args) throws Exception {
        String address = System.getenv().getOrDefault("ROCKETMQ_ENDPOINTS", "127.0.0.1:8081");
        ClientConfiguration server = ClientConfiguration.newBuilder().setEndpoints(address).build();
        ClientServiceProvider rocketmq = ClientServiceProvider.loadService();
        CountDownLatch received = new CountDownLatch(1);

        PushConsumer consumer = rocketmq.newPushConsumerBuilder()
            .setClientConfiguration(server)
            .setConsumerGroup("billing")
            .setSubscriptionExpressions(Map.of("sales", FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                System.out.println("received " + UTF_8.decode(message.getBody()));
                received.countDown();
                return ConsumeResult.SUCCESS;
            })
            .build();

        Producer producer = rocketmq.newProducerBuilder().setClientConfiguration(server).setTopics("sales").build();
        producer.send(rocketmq.newMessageBuilder().setTopic("sales").setBody("order 1".getBytes(UTF_8)).build());

        received.await();
        producer.close();
        consumer.close();
    }
}
