package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/** A 4.x setup: {@code aclEnable=true} in broker.conf, and the accounts in {@code ROCKETMQ_HOME/conf/plain_acl.yml}. */
class PlainAclTest extends SecuredTest {
    /** The accounts of the example that RocketMQ 4.9.8 ships. */
    private static final String ACCOUNTS = String.join("\n",
        "globalWhiteRemoteAddresses:",
        "  - 10.10.103.*",
        "  - 192.168.0.*",
        "",
        "accounts:",
        "  - accessKey: RocketMQ",
        "    secretKey: 12345678",
        "    whiteRemoteAddress:",
        "    admin: false",
        "    defaultTopicPerm: DENY",
        "    defaultGroupPerm: SUB",
        "    topicPerms:",
        "      - topicA=DENY",
        "      - topicB=PUB|SUB",
        "      - topicC=SUB",
        "    groupPerms:",
        "      # a comment",
        "      - groupA=DENY",
        "      - groupB=PUB|SUB",
        "      - groupC=SUB",
        "",
        "  - accessKey: rocketmq2",
        "    secretKey: 12345678",
        "    whiteRemoteAddress: 192.168.1.*",
        "    admin: true",
        "");
    private static final RPCHook ACCOUNT = as("RocketMQ", "12345678");

    @TempDir
    Path dir;

    private Server start() throws Exception {
        Files.createDirectories(dir.resolve("home/conf"));
        write(ACCOUNTS);
        Path conf = Files.writeString(dir.resolve("broker.conf"), "aclEnable=true\n");
        Server server = closing(Server.with(dir, null, List.of("env", "ROCKETMQ_HOME=" + dir.resolve("home")), "start", "-c", conf.toString(),
            "--ephemeral", "--bind", Server.ownHost(), "--namesrv-port", "0", "--broker-port", "0", "--grpc-port", "0", "--web-port", "0"));
        Admin.signIn(server, as("rocketmq2", "12345678"));
        for (String topic : List.of("topicA", "topicB", "topicC")) {
            Admin.of(server).createTopic(server, topic, 1);
        }
        return server;
    }

    private void write(String accounts) throws Exception {
        Files.move(Files.writeString(dir.resolve("next.yml"), accounts), dir.resolve("home/conf/plain_acl.yml"), StandardCopyOption.ATOMIC_MOVE);
    }

    /** 4.x responds with SYSTEM_ERROR and the text of an exception. */
    private static void assertDenied(String message, Executable request) {
        assertDenied(1, "org.apache.rocketmq.acl.common.AclException: " + message, request);
    }

    private void assertSendDenied(Server server, RPCHook signer, String topic, String message) throws Exception {
        DefaultMQProducer producer = producer(server, signer);
        assertDenied(message, () -> producer.send(message(topic, "denied")));
    }

    @Test
    void accountsAreAllowedAndDenied() throws Exception {
        Server server = start();
        producer(server, ACCOUNT).send(message("topicB", "allowed"));
        DefaultMQPushConsumer consumer = newPushConsumer(server, "groupB", ACCOUNT);
        consumer.subscribe("topicB", "*");
        Received received = new Received(consumer);
        consumer.start();
        received.awaitAll(List.of("allowed"), SOON);
        assertNoDenial(server);

        assertSendDenied(server, null, "topicB", "No accessKey is configured");
        assertSendDenied(server, as("stranger"), "topicB", "No acl config for stranger");
        assertSendDenied(server, as("RocketMQ", "87654321"), "topicB", "Check signature failed for accessKey=RocketMQ");
        assertSendDenied(server, ACCOUNT, "topicA", "No default permission for topic:topicA");
        assertSendDenied(server, ACCOUNT, "topicC", "No default permission for topic:topicC");
        DefaultMQPullConsumer denied = pullConsumer(server, "groupA", ACCOUNT);
        MessageQueue queue = new MessageQueue("topicB", Admin.of(server).brokerName(), 0);
        assertDenied("No default permission for group:groupA", () -> denied.pull(queue, "*", 0, 1));
        Admin.signIn(server, ACCOUNT);
        String error = assertThrows(MQClientException.class,
            () -> Admin.of(server).api.createAndUpdateTopicConfig(server.broker(), new TopicConfig("topicB"))).getErrorMessage();
        assertTrue(error.contains("AclException: Need admin permission for request code=17, but accessKey=RocketMQ is not"), error);
    }

    /** One connection sees both the new permission and the lost one. */
    @Test
    void aChangeOfTheFileIsPickedUp() throws Exception {
        Server server = start();
        DefaultMQProducer producer = producer(server, ACCOUNT);
        assertEquals(SendStatus.SEND_OK, producer.send(message("topicB", "before")).getSendStatus());
        write(ACCOUNTS.replace("topicA=DENY", "topicA=PUB").replace("topicB=PUB|SUB", "topicB=SUB"));
        Until.gives("topicA is allowed", SOON, () -> producer.send(message("topicA", "after")));
        assertDenied("No default permission for topic:topicB", () -> producer.send(message("topicB", "after")));
    }
}
