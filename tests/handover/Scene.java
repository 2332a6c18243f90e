import java.io.File;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Base64;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.UtilAll;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * What the tests beside a real Apache RocketMQ have in common: a directory of their own, processes that end with them, clients of
 * their NameServer, and waiting. Of HandOver, and of Mixed in ../mixed.
 */
@SuppressWarnings("deprecation")
abstract class Scene {
    static final String GROUP = "scene_group";
    /** What a reader adds to the properties of a message, or what differs with the moment of reading. */
    private static final List<String> OF_THE_READER = Arrays.asList(MessageConst.PROPERTY_MIN_OFFSET, MessageConst.PROPERTY_MAX_OFFSET);
    private static final String AUTH = "org.apache.rocketmq.auth.";
    /** Apache's keys for ACL 2.0 with a Super user, and with another for the broker's own requests. */
    static final List<String> ACL_KEYS = List.of("authenticationEnabled=true", "authorizationEnabled=true",
        "authenticationMetadataProvider=" + AUTH + "authentication.provider.LocalAuthenticationMetadataProvider",
        "authorizationMetadataProvider=" + AUTH + "authorization.provider.LocalAuthorizationMetadataProvider",
        "initAuthenticationUser={\"username\":\"admin\",\"password\":\"admin-secret\"}",
        "innerClientAuthenticationCredentials={\"accessKey\":\"inner\",\"secretKey\":\"inner-secret\"}");
    /** Without these keys, Apache rejects requests with SYSTEM_BUSY on a busy machine. rmq-lite ignores them. */
    static final List<String> NEVER_BUSY_KEYS = List.of("brokerFastFailureEnable=false", "osPageCacheBusyTimeOutMills=60000");
    /** At each flush Apache compares its whole timer wheel, which takes much of a core. */
    static final String RARE_TIMER_FLUSH_KEY = "timerFlushIntervalMs=30000";
    private static final long BEGAN = System.nanoTime();

    private static int clients;

    final Path work;
    final int namesrv;
    private final List<Process> running = new CopyOnWriteArrayList<>();

    /** A scene at the first of so many ports in a row of which those at these places are free; its NameServer has the first. */
    Scene(String name, int ports, int... places) throws IOException {
        work = Files.createTempDirectory(name);
        // Below the ports of clients and of `--free-ports`, which other tests could take before the next server starts.
        int first = 2_000 + (int) (ProcessHandle.current().pid() % (5_700 / ports)) * ports;
        while (!isFree(first, places)) {
            first += ports;
        }
        namesrv = first;
    }

    private static boolean isFree(int first, int... places) {
        return IntStream.of(places).allMatch(place -> isFree(first + place));
    }

    /** Takes the port for a moment, so a server that is starting would fail. */
    private static boolean isFree(int port) {
        try (ServerSocket probe = new ServerSocket()) {
            probe.setReuseAddress(true);
            probe.bind(new InetSocketAddress("127.0.0.1", port));
            return true;
        } catch (IOException taken) {
            return false;
        }
    }

    static boolean isListening(int port) {
        try (Socket probe = new Socket("127.0.0.1", port)) {
            return true;
        } catch (IOException refused) {
            return false;
        }
    }

    // Clients.

    final <P extends DefaultMQProducer> P dress(P producer) {
        producer.setNamesrvAddr("127.0.0.1:" + namesrv);
        producer.setInstanceName("client-" + clients++);
        producer.setSendMsgTimeout(20_000);
        return producer;
    }

    /** A started producer that decides about a transaction, at once and when it is asked, by the message's body. */
    final TransactionMQProducer transactions(String group, Function<String, LocalTransactionState> local,
        Function<String, LocalTransactionState> check) throws Exception {
        TransactionMQProducer producer = dress(new TransactionMQProducer(group));
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object state) {
                return local.apply(new String(message.getBody(), StandardCharsets.UTF_8));
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return check.apply(new String(message.getBody(), StandardCharsets.UTF_8));
            }
        });
        producer.start();
        return producer;
    }

    final DefaultMQPullConsumer puller(String group) throws Exception {
        DefaultMQPullConsumer puller = new DefaultMQPullConsumer(group);
        puller.setNamesrvAddr("127.0.0.1:" + namesrv);
        puller.setInstanceName("client-" + clients++);
        puller.setConsumerPullTimeoutMillis(20_000);
        puller.start();
        return puller;
    }

    /** Commits this offset for the group in every queue. */
    final void commit(String topic, long offset) throws Exception {
        DefaultMQPullConsumer puller = puller(GROUP);
        for (MessageQueue queue : puller.fetchSubscribeMessageQueues(topic)) {
            puller.pull(queue, "*", 0, 1); // makes the group known, which a heartbeat may do too late
            puller.getOffsetStore().updateConsumeOffsetToBroker(queue, offset, false);
        }
        puller.shutdown();
    }

    final void checkOffset(String topic, long offset) throws Exception {
        DefaultMQPullConsumer puller = puller(GROUP);
        for (MessageQueue queue : puller.fetchSubscribeMessageQueues(topic)) {
            check(puller.fetchConsumeOffset(queue, true) == offset, queue + " of the group is at " + puller.fetchConsumeOffset(queue, true));
        }
        puller.shutdown();
    }

    /** How many messages the queues of a topic have had, all together. */
    final long end(String topic) throws Exception {
        DefaultMQPullConsumer puller = puller("scene_reader");
        try {
            long end = 0;
            for (MessageQueue queue : puller.fetchSubscribeMessageQueues(topic)) {
                end += puller.maxOffset(queue);
            }
            return end;
        } finally {
            puller.shutdown();
        }
    }

    /** All that a reader can see of a message. */
    static String describe(MessageExt message) {
        Map<String, String> properties = new TreeMap<>(message.getProperties());
        OF_THE_READER.forEach(properties::remove);
        byte[] body = message.getBody();
        String text = body.length > 200 ? body.length + " bytes, CRC " + UtilAll.crc32(body) : Base64.getEncoder().encodeToString(body);
        return String.join(" ", text, properties.toString(), "at " + message.getCommitLogOffset(), "flag " + message.getFlag(),
            "system flag " + message.getSysFlag(), "born " + message.getBornTimestamp() + message.getBornHost(),
            "stored " + message.getStoreTimestamp() + message.getStoreHost(), "reconsumed " + message.getReconsumeTimes(),
            "prepared " + message.getPreparedTransactionOffset());
    }

    // Processes.

    /** Starts a process that ends with the scene; what it prints goes to the end of the log of this name. */
    final Process background(String name, List<String> command) throws IOException {
        File log = work.resolve(name + ".log").toFile();
        Process process = new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(log)).start();
        running.add(process);
        return process;
    }

    static void awaitEnd(Process process) throws Exception {
        check(process.waitFor(60, TimeUnit.SECONDS), "the server does not end");
    }

    final void showLogs() throws Exception {
        List<Path> logs;
        try (Stream<Path> listed = Files.list(work)) {
            logs = listed.filter(path -> path.toString().endsWith(".log")).sorted().collect(Collectors.toList());
        }
        for (Path log : logs) {
            // Not readAllLines: it throws when a running server has written half a character.
            List<String> lines = new String(Files.readAllBytes(log), StandardCharsets.UTF_8).lines().collect(Collectors.toList());
            System.err.println("== " + log.getFileName());
            lines.subList(Math.max(0, lines.size() - 30), lines.size()).forEach(System.err::println);
        }
    }

    /** Prints the stack trace and then the reasons alone. Call it after showLogs: often only the end of the output is kept. */
    static void showFailure(String what, Throwable failure) {
        failure.printStackTrace();
        for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
            System.err.println(cause);
        }
        System.err.println("FAILED: " + what);
    }

    final void close() throws Exception {
        running.forEach(Process::destroyForcibly);
        for (Process process : running) {
            process.waitFor();
        }
        try (Stream<Path> walked = Files.walk(work)) {
            walked.sorted(Comparator.reverseOrder()).forEach(path -> path.toFile().delete());
        }
    }

    // Waiting and telling.

    interface Condition {
        boolean holds() throws Exception;
    }

    /** Waits until the condition holds, at most so long; what it throws, such as for a route that is not there yet, is a no. */
    static void await(String what, long limitSeconds, Condition condition) throws Exception {
        long limit = System.nanoTime() + TimeUnit.SECONDS.toNanos(limitSeconds);
        for (;;) {
            Exception last = null;
            try {
                if (condition.holds()) {
                    return;
                }
            } catch (Exception e) {
                last = e;
            }
            if (System.nanoTime() > limit) {
                throw new AssertionError("waited in vain until " + what, last);
            }
            Thread.sleep(50);
        }
    }

    static void check(boolean holds, String otherwise) {
        if (!holds) {
            throw new AssertionError(otherwise);
        }
    }

    static void step(String text) {
        System.out.printf("%5.1f s  %s%n", (System.nanoTime() - BEGAN) / 1e9, text);
    }
}
