import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;

/**
 * Access control beside a real Apache RocketMQ with ACL 2.0. Both servers get the same keys and the same requests. 5.3.3 is the
 * reference for management, and 5.5.0 for the precedence of policies.
 * {@code Security <rmq-lite> <oracle/apache> <jars of 5.3.3> <jars of 5.5.0>}, see ../run.sh.
 */
public final class Security extends Scene {
    private static final int SERVERS = 6;

    private final String lite;
    private final Map<String, Throwable> failures = new LinkedHashMap<>();
    private int started;

    private Security(String lite) throws Exception {
        super("security-", 10 * SERVERS, IntStream.range(0, 10 * SERVERS).toArray());
        this.lite = lite;
    }

    public static void main(String[] args) throws Exception {
        String given = System.getenv("SEED");
        long seed = given == null || given.isEmpty() ? new Random().nextInt(Integer.MAX_VALUE) : Long.parseLong(given);
        Security scene = new Security(args[0]);
        scene.part("all parts have run", () -> scene.run(args[1], args[2], args[3], seed));
        if (!scene.failures.isEmpty()) {
            scene.showLogs();
            scene.failures.forEach((part, failure) -> showFailure(part + ", SEED=" + seed, failure));
        }
        scene.close();
        System.exit(scene.failures.isEmpty() ? 0 : 1);
    }

    private interface Part {
        void run() throws Exception;
    }

    /** A part that fails does not stop the others. */
    private void part(String success, Part part) {
        try {
            part.run();
            step(success);
        } catch (Throwable failure) {
            step("FAILED: " + success + ": " + failure);
            failures.put(success, failure);
        }
    }

    private void run(String oracle, String jars, String newerJars, long seed) throws Exception {
        System.out.println("-- access control, SEED=" + seed);
        Files.writeString(Files.createDirectory(work.resolve("conf")).resolve("tools.yml"), "accessKey: admin\nsecretKey: admin-secret\n");
        Files.createSymbolicLink(work.resolve("mqadmin"), Path.of(lite));
        System.setProperty("rocketmq.home.dir", work.toString());

        Callable<Node> startingOlder = start("Apache 5.3.3", List.of("env", "APACHE_LIB=" + jars, oracle, "start"), ACL_KEYS);
        Callable<Node> startingNewer = start("Apache 5.5.0", List.of("env", "APACHE_LIB=" + newerJars, oracle, "start"), ACL_KEYS);
        FutureTask<Path> recording = inBackground(this::record);
        Node ours = start("rmq-lite", List.of(lite, "start"), ACL_KEYS).call();
        Node oursToo = start("second rmq-lite", List.of(lite, "start"), ACL_KEYS).call();
        Node apache = startingOlder.call();
        Node newer = startingNewer.call();

        FutureTask<Map<String, Integer>> decisions = inBackground(() -> new Decisions(new Comparison(newer, oursToo), seed, true).run(60));
        part("requests 3001 to 3010 get the responses of Apache 5.3.3", () -> new Management(new Comparison(apache, ours)).run());
        part("the dashboard's calls get the same results", () -> Dashboard.compare(new Comparison(apache, ours)));
        part("the twelve commands print the same with either mqadmin and either server",
            () -> Commands.compare(new Comparison(apache, ours), words -> output(false, List.of(work.resolve("mqadmin").toString()), words)));
        part("the recorded permissions let the same run pass on Apache 5.3.3 and on rmq-lite", () -> replay(recording.get(), apache));
        part("rmq-lite's commands work against the secured Apache", () -> ownCommands(apache));
        part("single policies decide as in Apache 5.3.3", () -> new Decisions(new Comparison(apache, ours), seed, false).run(20));
        part("random policies decide as in Apache 5.5.0", () -> step("outcomes: " + decisions.get()));
    }

    /** Runs the workload on a server without ACL, under one {@code acl record} for each format. Returns the directory of the results. */
    private Path record() throws Exception {
        Node open = start("recorded rmq-lite", List.of(lite, "start"), List.of()).call();
        Workload.setUp(open);
        Path results = Files.createDirectory(work.resolve("recorded"));
        List<Process> recorders = new ArrayList<>();
        for (String format : List.of("yaml", "mqadmin")) {
            // The command only marks the time of the recording, so that the workload can run in this JVM.
            Path began = results.resolve(format + ".began");
            Process recorder = background("record-" + format, List.of(lite, "acl", "record", "--web", open.web, "--format", format,
                "--output", results.resolve(format).toString(), "--", "sh", "-c", ": > \"$0\"; cat", began.toString()));
            await("the recording has begun", 60, () -> {
                check(recorder.isAlive(), "acl record has ended");
                return Files.exists(began);
            });
            recorders.add(recorder);
        }
        new Workload(open).run();
        for (Process recorder : recorders) {
            recorder.getOutputStream().close();
            awaitEnd(recorder);
            check(recorder.exitValue() == 0, "acl record has failed");
        }
        return results;
    }

    private void replay(Path recorded, Node apache) throws Exception {
        // The shell expands the script, and this function passes on each command's words.
        List<String> shell = List.of("PASSWORD_SHOP=shop-secret", "PASSWORD_BILLING=billing-secret", "NAMESRV_ADDR=" + apache.namesrv,
            "CLUSTER=" + Node.CLUSTER, "sh", "-ec", "mqadmin() { printf '%s\\t' \"$@\"; echo; }; . \"$0\"");
        Set<String> granted = new TreeSet<>();
        for (String command : output(true, shell, recorded.resolve("mqadmin").toString()).split("\n")) {
            String printed = ApacheMqadmin.run(command.split("\t"));
            check(printed.endsWith(" success.\n"), command + ": " + printed);
            if (command.startsWith("createAcl")) {
                granted.add(command.replaceAll(".*User:(\\S+)\t-r\t(\\S+)\t-a\t(\\S+).*", "$1 $3 $2"));
            }
        }
        check(granted.equals(Workload.LEAST_PRIVILEGES), "recorded are " + granted);
        List<String> command = List.of(lite, "start", "--acl", recorded.resolve("yaml").toString(), "--user", "admin:admin-secret",
            "--user", "shop:shop-secret", "--user", "billing:billing-secret");
        Node secured = start("rmq-lite with the recorded file", command, List.of()).call();
        List<FutureTask<Node>> runs = new ArrayList<>();
        for (Node node : List.of(apache, secured)) {
            Workload.setUp(node);
            runs.add(inBackground(() -> {
                new Workload(node).run();
                return node;
            }));
        }
        for (FutureTask<Node> run : runs) {
            run.get();
        }
        for (Node node : List.of(apache, secured)) {
            Node.Request send = new Node.Request(310, "body", "a", "g", "b", "Orders", "c", "TBW102", "d", 1, "e", 0, "f", 0, "g", 1, "h", 0);
            check(node.call(Node.Caller.of("billing"), send).getCode() == 16, "on " + node.name + " the consumer may send");
            Node.Request read = new Node.Request(14, null, "consumerGroup", "pushing", "topic", "Orders", "queueId", 0);
            check(node.call(Node.Caller.of("shop"), read).getCode() == 16, "on " + node.name + " the producer may consume");
        }
    }

    private void ownCommands(Node apache) throws Exception {
        String[][] commands = {{"topic create Typed --queues 1", "Typed"}, {"group create typist", "typist"}, {"send Typed hello", "Typed"},
            {"consume Typed -g typist --count 1", "hello"}, {"tail Typed", "hello"}, {"offset show typist", "\"committed\":1"},
            {"topic list", "Typed"}, {"broker show broker-a", "putTps"}};
        for (String[] command : commands) {
            String printed = output(true, List.of(lite), (command[0] + " --json --user admin:admin-secret -n " + apache.namesrv).split(" "));
            check(printed.contains(command[1]), command[0] + " does not print " + command[1] + ": " + printed);
        }
        output(true, List.of(lite), ("bench producer -t Typed --messages 20 --quiet --user admin:admin-secret -n " + apache.namesrv).split(" "));
        String denied = output(false, List.of(lite), ("send Typed denied --user admin:wrong -n " + apache.namesrv).split(" "));
        check(denied.contains("check signature failed"), denied);
    }

    // Processes.

    /** Starts a server on the next ports; the result waits until it is ready. */
    private synchronized Callable<Node> start(String name, List<String> executable, List<String> keys) throws Exception {
        int port = namesrv + 10 * started++;
        String file = name.replace(' ', '-');
        Path ports = work.resolve(file + ".json");
        List<String> command = new ArrayList<>(executable);
        command.addAll(List.of("--data-dir", work.resolve(file).toString(), "--namesrv-port", "" + port, "--broker-port", "" + (port + 4),
            "--grpc-port", "0", "--web-port", "" + (port + 7), "--ports-file", ports.toString()));
        List<String> allKeys = new ArrayList<>(keys);
        allKeys.addAll(NEVER_BUSY_KEYS);
        allKeys.add(RARE_TIMER_FLUSH_KEY);
        allKeys.addAll(List.of("brokerName=broker-a", "transactionTimeOut=1000", "transactionCheckInterval=1000"));
        // Decisions sends heartbeats at random, and a broker closes the connection of a consumer that has expired.
        allKeys.add("channelExpiredTimeout=600000");
        allKeys.forEach(key -> command.addAll(List.of("--set", key)));
        Process process = background(file, command);
        return () -> {
            await(name + " is ready", 150, () -> {
                check(process.isAlive(), name + " has ended");
                return Files.exists(ports);
            });
            return new Node(name, port, port + 4, port + 7);
        };
    }

    /** Returns what a program prints, errors included. It may start with variables, as for {@code env}. */
    private String output(boolean mustSucceed, List<String> program, String... words) throws Exception {
        List<String> command = new ArrayList<>(List.of("env", "ROCKETMQ_HOME=" + work));
        command.addAll(program);
        command.addAll(List.of(words));
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        process.getOutputStream().close();
        String printed = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        check(process.waitFor() == 0 || !mustSucceed, command + " has failed: " + printed);
        return printed;
    }

    private static <T> FutureTask<T> inBackground(Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        new Thread(task).start();
        return task;
    }
}
