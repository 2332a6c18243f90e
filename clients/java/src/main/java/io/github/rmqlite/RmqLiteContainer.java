package io.github.rmqlite;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.UUID;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;

/** rmq-lite in a container, for Testcontainers. */
public class RmqLiteContainer extends GenericContainer<RmqLiteContainer> {
    private static final int NAMESRV = 9876;
    private static final int GRPC = 8081;
    private static final int WEB = 8082;

    private final List<String> flags = new ArrayList<>();
    private final String token = UUID.randomUUID().toString();

    /** With an image that {@code make docker} has built. */
    public RmqLiteContainer(String image) {
        super(image);
        withExposedPorts(NAMESRV, GRPC, WEB);
        waitingFor(Wait.forHttp("/readyz").forPort(WEB));
    }

    /** With these further flags of {@code rmq-lite start}. */
    public RmqLiteContainer withFlags(String... flags) {
        Collections.addAll(this.flags, flags);
        return self();
    }

    /** The server in the started container. */
    public RmqLite server() {
        String host = address().getHostAddress() + ":";
        return RmqLite.at("http://" + host + getMappedPort(WEB), host + getMappedPort(NAMESRV), host + getMappedPort(GRPC), token);
    }

    /**
     * Clients get the broker's address from the NameServer, which knows no mapped ports: the broker's is the same inside and
     * outside. They are told the host's address, unless containers of the same network are to reach the broker, too.
     */
    @Override
    protected void configure() {
        int broker = freePort();
        addFixedExposedPort(broker, broker);
        List<String> command = new ArrayList<>(Arrays.asList("start", "--bind", "0.0.0.0", "--broker-port", "" + broker));
        // Tests change the server over HTTP, from outside the container.
        command.addAll(Arrays.asList("--web-token", token));
        if (getNetwork() == null || !address().isLoopbackAddress()) {
            command.addAll(Arrays.asList("--set", "brokerIP1=" + address().getHostAddress()));
        }
        command.addAll(flags);
        withCommand(command.toArray(new String[0]));
    }

    private InetAddress address() {
        try {
            return InetAddress.getByName(getHost());
        } catch (IOException cause) {
            throw new UncheckedIOException("cannot resolve the container's host", cause);
        }
    }

    private static int freePort() {
        try (ServerSocket any = new ServerSocket(0)) {
            return any.getLocalPort();
        } catch (IOException cause) {
            throw new UncheckedIOException("cannot find a free port", cause);
        }
    }
}
