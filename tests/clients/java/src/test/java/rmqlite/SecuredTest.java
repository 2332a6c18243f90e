package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.function.Executable;

/** What the tests of access control share: a server with the users of {@code tests/clients/acl.yml}, and clients that sign. */
abstract class SecuredTest extends ClientTest {
    Server securedServer(String... moreFlags) {
        Assumptions.assumeFalse(Server.shared().isApache(), "the stand-in for Apache takes no ACL file");
        List<String> flags = new ArrayList<>(List.of("--acl", System.getProperty("acl.file"), "--web-token", "token-of-the-tests"));
        flags.addAll(List.of(moreFlags));
        Server server = closing(Server.own(flags.toArray(new String[0])));
        Admin.signIn(server, as("admin"));
        return server;
    }

    /** Signs as a user of {@code acl.yml}. */
    static RPCHook as(String user) {
        return as(user, user + "-secret");
    }

    static RPCHook as(String user, String secret) {
        return new AclClientRPCHook(new SessionCredentials(user, secret));
    }

    DefaultMQProducer producer(Server server, RPCHook signer) throws MQClientException {
        DefaultMQProducer producer = newProducer(server, signer);
        producer.start();
        return producer;
    }

    DefaultMQPullConsumer pullConsumer(Server server, String group, RPCHook signer) throws MQClientException {
        DefaultMQPullConsumer consumer = new DefaultMQPullConsumer(group, signer);
        introduce(consumer, server, "pull");
        closing(consumer::shutdown);
        consumer.start();
        return consumer;
    }

    /** Waits until a topic has messages whose bodies together contain all the texts. The admin reads them. */
    void awaitStored(Server server, String topic, String... texts) throws MQClientException {
        DefaultMQPullConsumer reader = pullConsumer(server, Names.unique("reader"), as("admin"));
        Until.holds(topic + " has " + List.of(texts), SOON.plusSeconds(15), () -> {
            Set<String> missing = new HashSet<>(List.of(texts));
            for (MessageQueue queue : reader.fetchSubscribeMessageQueues(topic)) {
                read(reader, queue, 0).forEach(message -> missing.removeIf(text(message)::contains));
            }
            return missing.isEmpty();
        });
    }

    /** Asserts the broker's code and remark, which a producer wraps in an exception of its own. */
    static void assertDenied(int code, String remark, Executable request) {
        Throwable thrown = assertThrows(Exception.class, request);
        Throwable cause = thrown;
        while (cause != null && !(cause instanceof MQBrokerException)) {
            cause = cause.getCause();
        }
        assertNotNull(cause, thrown::toString);
        MQBrokerException denial = (MQBrokerException) cause;
        assertEquals(code + " " + remark, denial.getResponseCode() + " " + denial.getErrorMessage());
    }

    static String noPermission(String user, String resource) {
        return "User:" + user + " has no permission to access " + resource + " from 127.0.0.1, no matched policies.";
    }

    /** Clients hide many denials, as of heartbeats and one-way requests, so only the server's log proves that there was none. */
    static void assertNoDenial(Server server) throws IOException {
        assertEquals(List.of(), denials(server));
    }

    static List<String> denials(Server server) throws IOException {
        return server.log().lines().filter(line -> line.contains("access denied")).collect(Collectors.toList());
    }
}
