package rmqlite;

import static org.junit.jupiter.api.Assertions.assertThrows;

import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

/** What the doctor finds about clients on another machine. */
@Isolated("a new client fails if a network interface is removed while it lists them")
class DoctorNetworkTest extends ClientTest {
    /** A broker that names its loopback address to a client on another machine. */
    @Test
    void anAddressOutOfReach() throws Exception {
        Server server = closing(Server.elsewhere("--set", "brokerIP1=127.0.0.1", "--web-read-only"));
        server.needsWeb();
        DefaultMQProducer producer = producer(server);
        producer.setRetryTimesWhenSendFailed(0);
        assertThrows(Exception.class, () -> producer.send(message("orders", "to nobody"), 2_000));
        DoctorTest.finds(server, "broker-out-of-reach", "cannot reach the advertised broker address 127.0.0.1");
    }

    /** Not in the background, where the interface would be removed during the next test. */
    @AfterEach
    void removeTheNetwork() {
        closeAllNow();
    }
}
