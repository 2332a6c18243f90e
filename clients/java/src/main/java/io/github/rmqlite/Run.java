package io.github.rmqlite;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonObject;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.Socket;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Requests to the {@code rmq-lite run} around this JVM: one line of JSON each way, on a connection of its own. */
final class Run {
    /** Most characters of a test's name that {@code run} keeps. */
    private static final int NAME_MAX = 1000;
    /** The open leases. Without a reference, the garbage collector would close their sockets. */
    private static final Set<Lease> LEASES = ConcurrentHashMap.newKeySet();

    private Run() {}

    /** Leases a server by {@code join} or {@code separate}. Returns null if the caller must start one itself. */
    static Lease lease(String kind) {
        JsonObject request = new JsonObject();
        request.addProperty("request", kind);
        Lease lease = new Lease();
        try {
            Response response = ask(lease.socket, request);
            if (response.server == null) {
                return null;
            }
            lease.env = response.server.env;
            LEASES.add(lease);
            return lease;
        } finally {
            if (lease.env == null) {
                lease.disconnect();
            }
        }
    }

    /** Reports a failed test, and returns when its evidence is written. */
    static void reportFailed(String test, String web) {
        JsonObject request = new JsonObject();
        request.addProperty("request", "failed");
        request.addProperty("test", test.substring(0, Math.min(test.length(), NAME_MAX)));
        request.addProperty("web", web == null ? "" : web);
        try (Socket socket = new Socket(Proxy.NO_PROXY)) {
            ask(socket, request);
        } catch (IOException cause) {
            throw new UncheckedIOException(cause);
        }
    }

    /** Connects the socket and sends the request. The response is empty if this JVM does not run under {@code run}. */
    private static Response ask(Socket socket, JsonObject request) {
        String variable = System.getenv().getOrDefault("RMQ_LITE_RUN", "");
        String[] parts = variable.split("[:/]");
        if (parts.length != 3) {
            return new Response();
        }
        request.addProperty("token", parts[2]);
        String line;
        try {
            socket.connect(new InetSocketAddress(parts[0], Integer.parseInt(parts[1])));
            socket.getOutputStream().write((request + "\n").getBytes(UTF_8));
            line = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8)).readLine();
        } catch (IOException cause) {
            throw new UncheckedIOException("cannot reach `rmq-lite run`; unset RMQ_LITE_RUN if it has exited", cause);
        }
        Response response = Api.GSON.fromJson(line, Response.class);
        if (response == null || response.error != null) {
            throw new IllegalStateException("rmq-lite run: " + (response == null ? "the connection closed without a response" : response.error));
        }
        return response;
    }

    /** A server of {@code run} that is this JVM's alone until it is released, or until the JVM ends. */
    static final class Lease {
        /** Environment variables by which clients find the server. */
        Map<String, String> env;
        private final Socket socket = new Socket(Proxy.NO_PROXY);

        /** Returns the server to {@code run}, and waits until it is free or stopped. */
        void release() {
            if (!LEASES.remove(this)) {
                return;
            }
            try {
                socket.shutdownOutput();
                socket.getInputStream().read();
            } catch (IOException ended) {
                // The lease has ended with `run`.
            } finally {
                disconnect();
            }
        }

        private void disconnect() {
            try {
                socket.close();
            } catch (IOException cause) {
                throw new UncheckedIOException(cause);
            }
        }
    }

    private static final class Response {
        String error;
        Server server;
    }

    private static final class Server {
        Map<String, String> env;
    }
}
