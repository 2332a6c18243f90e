package example;

import java.util.concurrent.CountDownLatch;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.stereotype.Component;

@SpringBootApplication
public class FirstSteps {
    private static final CountDownLatch RECEIVED = new CountDownLatch(1);

    public static void main(String[] args) throws InterruptedException {
        try (var application = SpringApplication.run(FirstSteps.class, args)) {
            application.getBean(RocketMQTemplate.class).convertAndSend("sales", "order 1");
            RECEIVED.await();
        }
    }

    @Component
    @RocketMQMessageListener(topic = "sales", consumerGroup = "billing")
    static class Billing implements RocketMQListener<String> {
        @Override
        public void onMessage(String order) {
            System.out.println("received " + order);
            RECEIVED.countDown();
        }
    }
}
