package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.concurrent.CountDownLatch;
import org.apache.rocketmq.client.annotation.RocketMQMessageListener;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.core.RocketMQClientTemplate;
import org.apache.rocketmq.client.core.RocketMQListener;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.stereotype.Component;

@SpringBootApplication
public class FirstSteps {
    private static final CountDownLatch RECEIVED = new CountDownLatch(1);

    public static void main(String[] args) throws InterruptedException {
        try (var application = SpringApplication.run(FirstSteps.class, args)) {
            application.getBean(RocketMQClientTemplate.class).syncSendNormalMessage("sales", "order 1");
            RECEIVED.await();
        }
    }

    @Component
    @RocketMQMessageListener(topic = "sales", consumerGroup = "billing", tag = "*")
    static class Billing implements RocketMQListener {
        @Override
        public ConsumeResult consume(MessageView order) {
            System.out.println("received " + UTF_8.decode(order.getBody()));
            RECEIVED.countDown();
            return ConsumeResult.SUCCESS;
        }
    }
}
