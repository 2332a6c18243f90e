package rmqlite;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;

import com.alibaba.fastjson.JSON;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.common.TopicConfig;

/**
 * Three members of a Raft group and two NameServers, each a process, from Apache's three files in {@code conf/dledger}: only paths
 * and addresses are replaced.
 *
 * <p>On a busy machine the group may hold an election at any time. So nobody remembers who leads, and whatever needs a leader
 * is tried until it works.
 */
final class RaftGroup implements AutoCloseable {
    static final String CLUSTER = "RaftCluster";
    static final String NAME = "RaftNode00";
    /** Longest wait for anything: a client gives up a pull after 30 s, and asks for a lock again after 20. */
    static final Duration BOUND = Duration.ofSeconds(90);

    /** How a leader ends. */
    enum End { KILL_9, SIGTERM }

    /** n0, n1 and n2. */
    final List<Server> members = new ArrayList<>();
    /** Has the directory and the output of each process. */
    final Path dir = Files.createTempDirectory("rmq-clients-");
    private final List<Server> namesrvs = new ArrayList<>();
    private final String host = Server.ownHost();
    private Process proxy;

    /** Starts all processes, the members with these further flags. */
    RaftGroup(String... flags) throws IOException {
        for (String name : List.of("namesrv1", "namesrv2")) {
            Path own = Files.createDirectory(dir.resolve(name));
            namesrvs.add(Server.with(own, null, List.of(), "namesrv", "--bind", host, "--port", "0",
                "--set", "kvConfigPath=" + own.resolve("kv.json")));
        }
        String namesrv = namesrvs.get(0).namesrv() + ";" + namesrvs.get(1).namesrv();
        for (String name : List.of("n0", "n1", "n2")) {
            Path own = Files.createDirectory(dir.resolve(name));
            String keys = Files.readString(Path.of(System.getProperty("rocketmq.home.dir"), "conf/dledger/broker-" + name + ".conf"))
                // Below the ports that the system and the other processes of this host take when they need a free one.
                .replace("127.0.0.1:409", host + ":149").replace("listenPort=309", "listenPort=139")
                .replace("127.0.0.1:9876", namesrv).replace("/tmp/rmqstore", dir.toString());
            Path file = Files.writeString(own.resolve("broker.conf"), keys);
            List<String> command = new ArrayList<>(List.of("broker", "-c", file.toString(), "--bind", host));
            command.addAll(List.of(flags));
            members.add(Server.with(own, namesrv, List.of(), command.toArray(new String[0])));
        }
    }

    /** Has a client look for the leader, and introduce itself there, more often than every 30 s. */
    static <C extends ClientConfig> C pollingOften(C client) {
        client.setPollNameServerInterval(100);
        client.setHeartbeatBrokerInterval(1_000);
        return client;
    }

    /** Any member, for clients that take the NameServers from it. */
    Server any() {
        return members.get(0);
    }

    /** Addresses by broker id, once both NameServers have the same. */
    Map<Long, String> registered() {
        return Until.gives("both NameServers know the same brokers", BOUND, () -> {
            Map<Long, String> first = registeredAt(namesrvs.get(0));
            return first.equals(registeredAt(namesrvs.get(1))) ? first : null;
        });
    }

    private static Map<Long, String> registeredAt(Server namesrv) throws Exception {
        String info = new String(Raw.once(namesrv.namesrv(), Raw.GET_BROKER_CLUSTER_INFO).getBody(), StandardCharsets.UTF_8);
        Map<?, ?> known = JSON.parseObject(info).getJSONObject("brokerAddrTable").getJSONObject(NAME).getJSONObject("brokerAddrs");
        Map<Long, String> addresses = new HashMap<>();
        known.forEach((id, address) -> addresses.put(Long.valueOf(id.toString()), address.toString()));
        return addresses;
    }

    /** The leader, once it is broker 0 at both NameServers, each other living member its number + 1, and nobody else is there. */
    Server leader() {
        return Until.gives("the members in " + dir + " are registered by their roles", BOUND, () -> {
            Map<Long, String> registered = registered();
            Map<Long, String> wanted = new HashMap<>();
            Server leader = null;
            for (Server member : members) {
                if (member.isAlive()) {
                    leader = member.broker().equals(registered.get(0L)) ? member : leader;
                    wanted.put(member == leader ? 0L : members.indexOf(member) + 1, member.broker());
                }
            }
            if (leader == null || !wanted.equals(registered)) {
                throw new IllegalStateException("registered are " + registered);
            }
            return leader;
        });
    }

    List<Server> others(Server member) {
        List<Server> others = new ArrayList<>(members);
        others.remove(member);
        return others;
    }

    /** Ends the leader, waits for the next one, and returns the former. */
    Server endLeader(End how) {
        Server former = leader();
        if (how == End.KILL_9) {
            former.kill9();
        } else {
            assertEquals(0, former.stop(), "exit status");
        }
        leader();
        return former;
    }

    /** Makes assertions about roles; they are made again if they fail and the group had an election meanwhile. */
    void withinOneTerm(Callable<?> assertions) throws Exception {
        for (;;) {
            String term = leadersTerm();
            try {
                assertions.call();
                return;
            } catch (AssertionError failed) {
                if (term.equals(leadersTerm())) {
                    throw failed;
                }
            }
        }
    }

    /** The term of the leader, once all members know that one. */
    private String leadersTerm() {
        return Until.gives("all members know their leader", BOUND, () -> {
            String term = agreed("raftTerm");
            boolean known = ("n" + members.indexOf(leader())).equals(agreed("raftLeader"));
            return known && term != null && term.equals(agreed("raftTerm")) ? term : null;
        });
    }

    /** What all members tell as this figure of {@code brokerStatus}; nothing while they differ. */
    private String agreed(String figure) throws Exception {
        Set<String> told = new HashSet<>();
        for (Server member : members) {
            told.add(Admin.of(member).api.fetchBrokerRuntimeStats(member.broker()).getTable().get(figure));
        }
        return told.size() == 1 ? told.iterator().next() : null;
    }

    /** Creates a topic at the leader and waits until both NameServers know it. */
    String createTopic(String what, int queues) {
        String topic = Names.unique(what);
        Until.holds("the topic is made", BOUND, () -> {
            Admin.of(any()).api.createAndUpdateTopicConfig(leader().broker(), new TopicConfig(topic, queues, queues, 6));
            return true;
        });
        for (Server namesrv : namesrvs) {
            Until.holds("its route is known", BOUND,
                () -> Raw.once(namesrv.namesrv(), Raw.GET_ROUTEINFO_BY_TOPIC, "topic", topic).getCode() == 0);
        }
        return topic;
    }

    /** Starts {@code mqproxy} in front of the group; returns where 5.x clients connect. */
    String startProxy() throws IOException {
        Path mqproxy = Files.createSymbolicLink(dir.resolve("mqproxy"), Path.of(System.getenv("RMQ_LITE_BIN")).toAbsolutePath());
        Path file = Files.writeString(dir.resolve("rmq-proxy.json"), "{\"rocketMQClusterName\": \"" + CLUSTER + "\"}");
        Path said = dir.resolve("mqproxy.out");
        proxy = new ProcessBuilder(mqproxy.toString(), "-n", any().namesrv(), "-pc", file.toString(), "--bind", host, "--grpc-port", "0")
            .redirectOutput(said.toFile()).redirectError(dir.resolve("mqproxy.log").toFile()).start();
        Runtime.getRuntime().addShutdownHook(new Thread(proxy::destroyForcibly));
        Until.holds("mqproxy is ready", BOUND, () -> Files.readString(said).contains("startup successfully"));
        return Files.readString(said).split(" ")[0];
    }

    /** Waits until the commit logs of all members are equally long, and asserts that they have the same bytes; returns how many. */
    long assertEqualLogs() throws IOException {
        long end = Long.parseLong(Until.gives("all logs end at the same offset", BOUND, () -> agreed("commitLogMaxOffset")));
        for (long offset = 0; offset < end; ) {
            byte[] first = logFile(0, offset, end);
            for (int number = 1; number < members.size(); number++) {
                assertArrayEquals(first, logFile(number, offset, end), "the log file at " + offset + " of n0 and n" + number + " in " + dir);
            }
            offset += first.length;
        }
        return end;
    }

    private byte[] logFile(int number, long offset, long end) throws IOException {
        try (InputStream file = Files.newInputStream(dir.resolve(String.format("node%02d/commitlog/%020d", number, offset)))) {
            return file.readNBytes((int) Math.min(end - offset, Integer.MAX_VALUE));
        }
    }

    @Override
    public void close() {
        if (proxy != null) {
            proxy.destroyForcibly();
        }
        members.forEach(Server::close);
        namesrvs.forEach(Server::close);
    }
}
