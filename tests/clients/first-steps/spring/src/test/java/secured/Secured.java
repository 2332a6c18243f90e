package secured;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.messaging.MessagingException;

/** The Spring starter against a secured server: {@code rmq-lite run --acl ../../acl.yml -- mvn spring-boot:test-run}. */
@EnableAutoConfiguration
public class Secured {
    private static final String TOPIC = "SecuredSpring";
    private static final CompletableFuture<String> RECEIVED = new CompletableFuture<>();

    public static void main(String[] args) {
        int status = 0;
        try {
            run();
        } catch (Throwable failure) {
            failure.printStackTrace();
            status = 1;
        }
        // Shutting down takes three seconds for each client.
        Runtime.getRuntime().halt(status);
    }

    private static void run() throws Exception {
        RocketMQTemplate allowed = start("producer", "producer-secret", Secured.class, Billing.class);
        allowed.convertAndSend(TOPIC, "allowed");
        if (!RECEIVED.get(60, TimeUnit.SECONDS).equals("allowed")) {
            throw new AssertionError("received " + RECEIVED.get());
        }
        denied(allowed, "Payroll", "User:producer has no permission to access Topic:Payroll from 127.0.0.1, no matched policies.");
        denied(start("producer", "wrong", Secured.class), TOPIC, "check signature failed.");
        denied(start("stranger", "secret", Secured.class), TOPIC, "User:stranger is not found.");
    }

    private static RocketMQTemplate start(String user, String secret, Class<?>... sources) {
        String[] properties = {"--rocketmq.producer.access-key=" + user, "--rocketmq.producer.secret-key=" + secret,
            "--rocketmq.producer.send-message-timeout=10000",
            "--rocketmq.consumer.access-key=consumer", "--rocketmq.consumer.secret-key=consumer-secret"};
        return SpringApplication.run(sources, properties).getBean(RocketMQTemplate.class);
    }

    private static void denied(RocketMQTemplate template, String topic, String remark) {
        try {
            template.convertAndSend(topic, "denied");
        } catch (MessagingException denial) {
            if (NestedExceptionUtils.getMostSpecificCause(denial).getMessage().startsWith("CODE: 16  DESC: " + remark)) {
                return;
            }
            throw denial;
        }
        throw new AssertionError("the send was allowed; expected: " + remark);
    }

    @RocketMQMessageListener(topic = TOPIC, consumerGroup = "SecuredBilling")
    static class Billing implements RocketMQListener<String> {
        @Override
        public void onMessage(String order) {
            RECEIVED.complete(order);
        }
    }
}
