package io.github.rmqlite;

import static io.github.rmqlite.RmqLite.message;
import static io.github.rmqlite.RmqLite.topic;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** What {@link RmqLiteTest} and {@link RmqLiteExtension} give to tests. */
class ExtensionTest {
    @AfterAll
    static void addressIsGone() {
        assertNull(System.getProperty("rocketmq.namesrv.addr"));
    }

    private static void hasOneMessageOfItsOwn(RmqLite rmq) {
        rmq.send(message("orders", "mine"));
        rmq.expect(topic("orders").count(1).settle(Duration.ofMillis(20)));
        assertEquals(rmq.nameServer(), System.getProperty("rocketmq.namesrv.addr"));
    }

    @Nested
    @RmqLiteTest
    class WithTheSharedServer {
        private final RmqLite injected;

        WithTheSharedServer(RmqLite rmq) {
            injected = rmq;
        }

        /** Nothing of the first is there at the second. */
        @RepeatedTest(2)
        void beginsEmpty(RmqLite rmq) {
            assertEquals(RmqLite.shared().nameServer(), rmq.nameServer());
            assertEquals(injected, rmq);
            hasOneMessageOfItsOwn(rmq);
        }

        @Nested
        @RmqLiteTest(flags = {"--set", "brokerName=nested"})
        class InsideWithFlags {
            @Test
            void flagsReachItsOwnServer(RmqLite rmq) {
                assertNotEquals(injected.nameServer(), rmq.nameServer());
                assertTrue(new Api(rmq.consoleUrl(), null, null).text("GET", "cluster", null).contains("\"nested\""));
                hasOneMessageOfItsOwn(rmq);
            }
        }

        @Nested
        class Inside {
            @Test
            void isTheSame(RmqLite rmq) {
                assertEquals(injected, rmq);
                hasOneMessageOfItsOwn(rmq);
            }
        }
    }

    @Nested
    @RmqLiteTest(flags = {"--set", "brokerName=own"})
    class WithAServerOfItsOwn {
        @RepeatedTest(2)
        void beginsEmpty(RmqLite rmq) {
            assertNotEquals(RmqLite.shared().nameServer(), rmq.nameServer());
            hasOneMessageOfItsOwn(rmq);
        }
    }

    @Nested
    class Registered {
        @RegisterExtension
        final RmqLiteExtension extension = new RmqLiteExtension(RmqLite::start);

        @Test
        void beginsEmpty(RmqLite rmq) {
            assertNotEquals(RmqLite.shared().nameServer(), rmq.nameServer());
            hasOneMessageOfItsOwn(rmq);
        }
    }
}
