package example;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.stream.function.StreamBridge;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;

/** A Spring Cloud Stream application with a tag filter, a retry by the broker, and a partitioned, ordered binding. */
@SpringBootApplication
public class Shop {
    private static final BlockingQueue<String> BILLED = new LinkedBlockingQueue<>();
    private static final BlockingQueue<String> SHIPPED = new LinkedBlockingQueue<>();
    private static final AtomicBoolean HAS_FAILED = new AtomicBoolean();

    public static void main(String[] args) {
        try (var application = SpringApplication.run(Shop.class, args)) {
            var bridge = application.getBean(StreamBridge.class);
            bridge.send("orders-out-0", message("order 0", "TAGS", "unpaid"));
            bridge.send("orders-out-0", message("order 1", "TAGS", "paid"));
            for (int step = 0; step < 20; step++) {
                bridge.send("steps-out-0", message("step " + step, "order", "1"));
            }
            for (int step = 0; step < 20; step++) {
                expect("step " + step, SHIPPED);
            }
            expect("order 1", BILLED);
            expect("order 1", BILLED);
            System.out.println("received order 1");
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.exit(1);
        }
        // The binder leaves threads running.
        System.exit(0);
    }

    @Bean
    Consumer<String> billing() {
        return order -> {
            BILLED.add(order);
            if (!HAS_FAILED.getAndSet(true)) {
                throw new IllegalStateException("the first attempt fails");
            }
        };
    }

    @Bean
    Consumer<String> shipping() {
        return SHIPPED::add;
    }

    private static Message<String> message(String body, String header, String value) {
        return MessageBuilder.withPayload(body).setHeader(header, value).build();
    }

    private static void expect(String body, BlockingQueue<String> received) throws InterruptedException {
        String next = received.poll(90, TimeUnit.SECONDS);
        if (!body.equals(next)) {
            throw new AssertionError("expected " + body + ", but got " + next);
        }
    }
}
