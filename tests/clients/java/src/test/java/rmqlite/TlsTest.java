package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.exception.RemotingException;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyRemotingClient;
import org.apache.rocketmq.remoting.netty.TlsSystemConfig;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Clients that speak TLS, on the ports that plain ones use. The remoting client's TLS settings are global, so every test that uses
 * them belongs in this class, whose tests run one at a time.
 */
class TlsTest extends SecuredTest {
    @TempDir
    Path dir;

    @AfterEach
    void restoreDefaults() {
        TlsSystemConfig.tlsTestModeEnable = true;
        TlsSystemConfig.tlsClientAuthServer = false;
        TlsSystemConfig.tlsClientTrustCertPath = null;
        TlsSystemConfig.tlsClientCertPath = null;
        TlsSystemConfig.tlsClientKeyPath = null;
    }

    /** Small and large messages go both ways, and plain clients see the same topic. */
    @Test
    void encryptedAndPlainClientsShareATopic() throws Exception {
        Server server = Server.shared();
        String topic = Admin.of(server).createTopic(server, Names.unique("tls"), 2);
        DefaultMQProducer producer = newProducer(server);
        producer.setUseTLS(true);
        producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE);
        producer.start();
        Set<String> received = java.util.Collections.synchronizedSet(new HashSet<>());
        DefaultMQPushConsumer consumer = newPushConsumer(server, Names.unique("g"));
        consumer.setUseTLS(true);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            for (MessageExt message : messages) {
                received.add(new String(message.getBody()));
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        List<String> sent = new ArrayList<>();
        for (int i = 0; i < 20; i++) {
            String body = i + "x".repeat(i % 4 == 0 ? 1 << 20 : 100);
            assertEquals(SendStatus.SEND_OK, producer.send(message(topic, body)).getSendStatus());
            sent.add(body);
        }
        producer(server).send(message(topic, "plain"));
        sent.add("plain");
        Until.holds("all are received over TLS", SOON, () -> received.containsAll(sent));
        assertEquals(new HashSet<>(sent), readAll(server, topic));
    }

    @Test
    void aClientVerifiesAnEnforcingServer() throws Exception {
        Server server = enforcing();
        trust(caOf(server));
        exchange(server);
        trust(certificate("stranger", null));
        assertRejected(server, true);
    }

    /** Apache closes the connection and may still store the message. */
    @Test
    void anEnforcingServerExecutesNoPlaintextRequest() throws Exception {
        Server server = enforcing();
        assertRejected(server, false);
        try (Raw raw = new Raw(server.broker())) {
            RemotingCommand response = raw.call(Raw.SEND_MESSAGE_V2, "plain", "a", "g", "b", "SecuredOrders", "c", "TBW102", "d", 1, "e", 0,
                "f", 0, "g", 1, "h", 0);
            assertEquals(1, response.getCode());
            assertTrue(response.getRemark().contains("TLS"), response.getRemark());
        }
        exchange(server);
    }

    @Test
    void aServerVerifiesClientCertificates() throws Exception {
        Server server = enforcing("--tls-client-ca", certificate("ca", null).toString());
        trust(caOf(server));
        assertRejected(server, true);
        present(certificate("stranger", null));
        assertRejected(server, true);
        present(certificate("client", "ca"));
        exchange(server);
    }

    private Server enforcing(String... moreFlags) {
        List<String> flags = new ArrayList<>(List.of("--tls", "enforcing"));
        flags.addAll(List.of(moreFlags));
        return securedServer(flags.toArray(new String[0]));
    }

    private Path caOf(Server server) throws Exception {
        return Files.writeString(dir.resolve("server-ca.pem"), Program.says(dir, "rmq-lite", "tls", "ca", "--data-dir", server.dataDir().toString()));
    }

    /** As {@code -Dtls.test.mode.enable=false -Dtls.client.authServer=true -Dtls.client.trustCertPath=…} do. */
    private static void trust(Path ca) {
        TlsSystemConfig.tlsTestModeEnable = false;
        TlsSystemConfig.tlsClientAuthServer = true;
        TlsSystemConfig.tlsClientTrustCertPath = ca.toString();
    }

    private static void present(Path certificate) {
        TlsSystemConfig.tlsClientCertPath = certificate.toString();
        TlsSystemConfig.tlsClientKeyPath = certificate.toString().replaceAll("pem$", "key");
    }

    /** Creates NAME.key and NAME.pem: a client certificate, or without an issuer a CA. */
    private Path certificate(String name, String issuer) throws Exception {
        String command = "openssl req -x509 -days 2 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=" + name
            + " -keyout " + name + ".key -out " + name + ".pem"
            + (issuer == null ? "" : " -CA " + issuer + ".pem -CAkey " + issuer + ".key -addext basicConstraints=CA:FALSE");
        Process openssl = new ProcessBuilder(command.split(" ")).directory(dir.toFile()).redirectErrorStream(true).start();
        String printed = new String(openssl.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        assertEquals(0, openssl.waitFor(), printed);
        return dir.resolve(name + ".pem");
    }

    /** Sends and consumes the topic's first message, over TLS and signed. */
    private void exchange(Server server) throws Exception {
        DefaultMQProducer producer = newProducer(server, as("producer"));
        producer.setUseTLS(true);
        producer.start();
        producer.send(message("SecuredOrders", "encrypted"));
        DefaultMQPushConsumer consumer = newPushConsumer(server, "SecuredBilling", as("consumer"));
        consumer.setUseTLS(true);
        consumer.subscribe("SecuredOrders", "*");
        Received received = new Received(consumer);
        consumer.start();
        received.awaitAll(List.of("encrypted"), SOON);
        long stored = 0;
        for (MessageQueue queue : consumer.fetchSubscribeMessageQueues("SecuredOrders")) {
            stored += consumer.maxOffset(queue);
        }
        assertEquals(1, stored);
    }

    /** Neither the NameServer nor the broker serves such a client. */
    private void assertRejected(Server server, boolean useTls) {
        NettyClientConfig config = new NettyClientConfig();
        config.setUseTLS(useTls);
        NettyRemotingClient client = new NettyRemotingClient(config);
        client.registerRPCHook(as("admin"));
        closing(client::shutdown);
        client.start();
        Map.of(server.namesrv(), Raw.GET_BROKER_CLUSTER_INFO, server.broker(), Raw.GET_BROKER_HA_STATUS).forEach((address, code) -> {
            try {
                assertEquals(1, client.invokeSync(address, RemotingCommand.createRequestCommand(code, null), 3_000).getCode());
                assertFalse(useTls, "the handshake with " + address + " has succeeded");
            } catch (RemotingException | InterruptedException closed) {
                assertTrue(useTls, closed::toString);
            }
        });
    }
}
