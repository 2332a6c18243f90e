package io.github.rmqlite;

import static io.github.rmqlite.RmqLite.topic;

import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.junit.jupiter.api.ClassOrderer;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestClassOrder;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;

/** With the README's line in {@code spring.properties}, a cached context still consumes after another one was used. */
@TestClassOrder(ClassOrderer.OrderAnnotation.class)
class SpringPausedContextTest {
    @RmqLiteTest
    @SpringBootTest(classes = SpringTest.Application.class)
    abstract static class Consuming {
        @Test
        void listenerConsumes(RmqLite rmq, @Autowired RocketMQTemplate template) {
            template.convertAndSend("letters", "dear");
            rmq.await(topic("letters").consumedBy("readers"));
        }
    }

    static class Unrelated {}

    @Nested
    @Order(1)
    class Before extends Consuming {}

    @Nested
    @Order(2)
    @SpringJUnitConfig(Unrelated.class)
    class Between {
        @Test
        void usesAnotherContext(@Autowired Unrelated bean) {}
    }

    @Nested
    @Order(3)
    class After extends Consuming {}
}
