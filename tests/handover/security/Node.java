import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/** A running server, rmq-lite or Apache, and single requests to its broker. Apache's own classes encode and sign them. */
final class Node {
    static final String CLUSTER = "DefaultCluster";
    static final Caller ADMIN = Caller.of("admin");

    final String name;
    final String namesrv;
    final String broker;
    final String web;
    private final int brokerPort;
    /** One connection for each source address. */
    private final Map<String, Socket> connections = new HashMap<>();
    private final Map<String, Long> lastUse = new HashMap<>();

    Node(String name, int namesrvPort, int brokerPort, int webPort) {
        this.name = name;
        this.brokerPort = brokerPort;
        namesrv = "127.0.0.1:" + namesrvPort;
        broker = "127.0.0.1:" + brokerPort;
        web = "http://127.0.0.1:" + webPort;
    }

    /** Who sends a request, and from which loopback address. Without a user the request is not signed. */
    static final class Caller {
        final String user;
        final String secret;
        final String address;

        Caller(String user, String secret, String address) {
            this.user = user;
            this.secret = secret;
            this.address = address;
        }

        static Caller of(String user) {
            return new Caller(user, user + "-secret", "127.0.0.1");
        }

        RPCHook signer() {
            return new AclClientRPCHook(new SessionCredentials(user, secret));
        }

        @Override
        public String toString() {
            return user + " (secret " + secret + ") from " + address;
        }
    }

    /** A request code, a body in which single quotes stand for double ones, and header fields as name, value, name, value. */
    static final class Request {
        final int code;
        private final String body;
        private final Map<String, String> fields = new HashMap<>();

        Request(int code, String body, Object... fields) {
            this.code = code;
            this.body = body == null ? null : body.replace('\'', '"');
            for (int i = 0; i < fields.length; i += 2) {
                this.fields.put((String) fields[i], String.valueOf(fields[i + 1]));
            }
        }

        String field(String name) {
            return fields.get(name);
        }

        @Override
        public String toString() {
            return code + " " + fields + (body == null ? "" : " " + body);
        }
    }

    RemotingCommand call(Caller caller, Request request) throws Exception {
        RemotingCommand command = RemotingCommand.createRequestCommand(request.code, null);
        request.fields.forEach(command::addExtField);
        if (request.body != null) {
            command.setBody(request.body.getBytes(StandardCharsets.UTF_8));
        }
        if (caller.user != null) {
            caller.signer().doBeforeRequest(broker, command);
        }
        Socket socket = connection(caller.address);
        socket.getOutputStream().write(command.encode().array());
        DataInputStream input = new DataInputStream(socket.getInputStream());
        for (;;) {
            byte[] frame = new byte[input.readInt()];
            input.readFully(frame);
            RemotingCommand received = RemotingCommand.decode(ByteBuffer.wrap(frame));
            // A broker also sends notifications to consumers.
            if (received.isResponseType() && received.getOpaque() == command.getOpaque()) {
                return received;
            }
        }
    }

    /** Sends a request as the admin, which must succeed. */
    RemotingCommand setUp(Request request) throws Exception {
        RemotingCommand response = call(ADMIN, request);
        Scene.check(response.getCode() == 0, name + " rejects " + request + ": " + response);
        return response;
    }

    private Socket connection(String source) throws IOException {
        Socket socket = connections.get(source);
        Long before = lastUse.put(source, System.nanoTime());
        // A broker closes a connection that is idle for two minutes.
        if (socket != null && System.nanoTime() - before > TimeUnit.MINUTES.toNanos(1)) {
            socket.close();
        }
        if (socket == null || socket.isClosed()) {
            socket = new Socket(InetAddress.getByName("127.0.0.1"), brokerPort, InetAddress.getByName(source), 0);
            socket.setTcpNoDelay(true);
            socket.setSoTimeout(60_000);
            connections.put(source, socket);
        }
        return socket;
    }

    static Request createTopic(String topic) {
        return new Request(17, null, "topic", topic, "defaultTopic", "TBW102", "readQueueNums", 1, "writeQueueNums", 1, "perm", 6,
            "topicFilterType", "SINGLE_TAG", "topicSysFlag", 0, "order", false);
    }

    static Request createGroup(String group) {
        return new Request(200, "{'groupName':'" + group + "'}");
    }

    static Request createUser(String name) {
        return new Request(3001, "{'username':'" + name + "','password':'" + name + "-secret','userType':'Normal'}", "username", name);
    }

    /** A 3006 or 3007 with the JSON of one or more entries. */
    static Request putAcl(int code, String user, String policyType, String entries) {
        String body = "{'subject':'User:" + user + "','policies':[{'policyType':'" + policyType + "','entries':[" + entries + "]}]}";
        return new Request(code, body, "subject", "User:" + user);
    }
}
