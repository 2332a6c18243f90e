package io.github.rmqlite;

import static io.github.rmqlite.RmqLite.message;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

/** A server with access control. Its first user may not reset it, so the extension's own call needs the token. */
@RmqLiteTest(users = "app:env:secret", acl = "src/test/resources/acl.yml")
class SecurityTest {
    @Test
    void handsOutCredentials(RmqLite rmq) {
        assertEquals("env:secret", System.getProperty("rocketmq.producer.secret-key"));
        rmq.withUser(rmq.accessKey(), rmq.secretKey()).send(message("orders", "x"));
        rmq.createUser("auditor", "old");
        rmq.createUser("auditor", "other", "Topic:audit=Pub,Sub");
        RmqLite auditor = rmq.withUser("auditor", "other");
        auditor.send(message("audit", "x"));
        assertTrue(assertThrows(AssertionError.class, () -> auditor.send(message("orders", "x"))).getMessage().contains("Topic:orders"));
        assertThrows(AssertionError.class, () -> rmq.withUser("auditor", "old").reset());
    }

    @Test
    void takesSecurityFlags() {
        try (RmqLite rmq = RmqLite.start("--user", "app:pass:s", "--tls", "enforcing")) {
            assertEquals("s", rmq.secretKey());
            rmq.withUser("app", "s").reset();
        }
    }
}
