package rmqlite;

import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.alibaba.fastjson.JSON;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.commons.cli.Option;
import org.apache.commons.cli.Options;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.command.SubCommand;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/** The executable under the name {@code mqadmin} beside Apache's own tool, at the same server. */
class BuiltInMqadminTest extends ClientTest {
    /** For rows that Apache prints in the order of a hash table. */
    private static final UnaryOperator<String> ANY_ORDER = text -> text.lines().sorted().collect(Collectors.joining("\n"));
    /** For rates and times, which change between two runs, and with them the padding. */
    private static final UnaryOperator<String> ANY_RATE = text -> text.replaceAll(" *-?\\d+\\.\\d+ *", " RATE ");
    private static final UnaryOperator<String> ANY_NUMBER = text -> text.replaceAll(" *\\d[\\d.E-]* *", " N ");
    private static final Pattern PROPERTIES = Pattern.compile("(?<=roperties[=:] {0,20}\\{)[^}]*");

    @TempDir
    Path home;
    private Server server;
    private final Set<String> compared = new TreeSet<>();
    private final List<Executable> checks = new ArrayList<>();

    /** Each of Apache's commands is there with all its flags, or says what to do instead. */
    @Test
    void everyCommandIsThereOrExplained() throws Exception {
        Set<String> builtIn = builtIn();
        for (SubCommand command : Mqadmin.subCommands()) {
            String name = command.commandName();
            String help = new String(Program.start(home, "mqadmin", name, "-h").getInputStream().readAllBytes(), StandardCharsets.UTF_8);
            if (!builtIn.contains(name)) {
                checks.add(() -> assertTrue(help.contains("use `rmq-lite ") || help.contains(", because "), help));
            } else if (!Oracle.client4()) {
                for (Object each : command.buildCommandlineOptions(new Options()).getOptions()) {
                    Option option = (Option) each;
                    String letter = option.getOpt() == null ? "" : "-" + option.getOpt() + ", ";
                    // Some long names of Apache's have a blank in them.
                    String word = Pattern.compile(" (.)").matcher(option.getLongOpt().trim()).replaceAll(found -> found.group(1).toUpperCase());
                    String flag = letter + "--" + word + (option.hasArg() ? " <" : "  ");
                    checks.add(() -> assertTrue(help.contains(flag), name + " has no " + flag));
                }
            }
        }
        assertAll(checks);
    }

    /** Every built-in command prints what Apache's prints, to the blank, and what it changes is changed. */
    @Test
    void outputIsApaches() throws Exception {
        Assumptions.assumeFalse(Oracle.client4(), "this client has no output in the layout of 5.3.3");
        server = closing(Server.own("--set", "brokerName=a", "--slave", "--slave-port", "0"));
        server.awaitSlaves(1);
        topicsAndGroups();
        messagesAndClients();
        offsets();
        measuredSends();
        traces();
        usersAndPolicies();
        servers();
        assertAll(checks);
        // The commands that came with 5.5 are not in this client; V55MqadminTest runs those.
        Set<String> ofThisClient = builtIn();
        ofThisClient.retainAll(Mqadmin.subCommands().stream().map(SubCommand::commandName).collect(Collectors.toSet()));
        assertEquals(ofThisClient, compared);
    }

    private void topicsAndGroups() throws Exception {
        changes("updateTopic -c DefaultCluster -t orders -r 2 -w 2", "topicRoute -t orders", "\"readQueueNums\":2");
        changes("updateTopic -c DefaultCluster -t fifo -o true -u true -a +message.type=FIFO", "updateOrderConf -m get -t fifo", "a:8");
        changes("updateTopicPerm -c DefaultCluster -t fifo -p 6", "topicRoute -l -t fifo", "8           6");
        ours("updateTopicPerm -b BROKER -t orders -p 4");
        String opened = apaches("updateTopicPerm -b BROKER -t orders -p 6");
        apaches("updateTopicPerm -b BROKER -t orders -p 4");
        assertEquals(opened, ours("updateTopicPerm -b BROKER -t orders -p 6"));
        Path topics = Files.writeString(home.resolve("topics.json"), "[{\"topicName\":\"listed\"}]");
        changes("updateTopicList -b BROKER -f " + topics, "topicClusterList -t listed", "DefaultCluster");
        ours("deleteTopic -c DefaultCluster -t listed");
        assertFalse(apaches("topicList").contains("listed"));
        same("deleteTopic -c DefaultCluster -t fifo");

        changes("updateSubGroup -c DefaultCluster -g audit -r 3 -o true -p {\"type\":\"EXPONENTIAL\",\"exponentialRetryPolicy\":{\"max\":9000}}",
            "getConsumerConfig -g audit", "max=9000");
        Path groups = Files.writeString(home.resolve("groups.json"), "[{\"groupName\":\"listed\",\"retryMaxTimes\":77}]");
        changes("updateSubGroupList -b BROKER -f " + groups, "getConsumerConfig -g listed", "77");
        ours("setConsumeMode -b BROKER -t orders -g listed -m POP");
        assertTrue(new String(Raw.once(server.broker(), 402).getBody(), StandardCharsets.UTF_8).contains("POP"));
        same("setConsumeMode -c DefaultCluster -t orders -g listed -m PULL -q 2");
        ours("deleteSubGroup -b BROKER -g listed");
        assertFalse(server.get("/api/v1/groups").contains("listed"));
        same("deleteSubGroup -c DefaultCluster -g listed -r true");
    }

    private void messagesAndClients() throws Exception {
        same("sendMessage -t orders -p hello -k greeting -c old -b a -i 0", text -> text.replaceAll("[0-9A-F]{32,}", "ID"));
        DefaultMQProducer producer = producer(server);
        SendResult sent = producer.send(new Message("orders", "new", "order-1", "两本书".getBytes(StandardCharsets.UTF_8)), new MessageQueue("orders", "a", 1));
        same("queryMsgByOffset -t orders -b a -i 1 -o 0 -f UTF-8");
        DefaultMQPushConsumer consumer = newPushConsumer(server, "billing");
        // The consumer's first heartbeat then tells of the producer, too.
        consumer.setInstanceName(producer.getInstanceName());
        consumer.subscribe("orders", "new || old");
        Received received = new Received(consumer);
        consumer.start();
        Admin.of(server).awaitSubscription("billing", "orders", "new || old", () -> consumer.subscribe("orders", "new || old"));
        Until.holds("all is consumed", SOON, () -> received.bodies().size() == 3);
        received.awaitCommitted(server, "orders");

        same("topicList", ANY_ORDER);
        same("topicList -c", ANY_ORDER);
        same("topicStatus -t orders", ANY_RATE);
        same("statsAll -t orders", text -> text.replaceAll(" +\\d+\\.\\d\\d +\\d+\\.\\d\\d +\\d+ +\\d+", " SAMPLED"));
        same("printMsg -t orders -s new", ANY_ORDER);
        same("printMsgByQueue -t orders -a a -i 0 -p true -f true");
        same("consumeMessage -t orders -b a -i 0 -o 1");
        same("queryMsgById -t orders -i " + sent.getOffsetMsgId() + "," + sent.getMsgId());
        same("queryMsgByUniqueKey -t orders -i " + sent.getMsgId());
        same("queryMsgByUniqueKey -t orders -g billing -d " + consumer.buildMQClientId() + " -i " + sent.getMsgId(), ANY_NUMBER);
        assertEquals(5, received.bodies().size());
        same("queryMsgByKey -t orders -k greeting", ANY_ORDER);
        same("queryCq -t orders -q 0 -i 0");
        same("consumerConnection -g billing", ANY_ORDER);
        same("producerConnection -t orders -g " + producer.getProducerGroup());
        same("producer -b BROKER", text -> text.lines().filter(line -> line.contains(producer.getProducerGroup()))
            .findFirst().orElseThrow().replaceAll("\\d+$", ""));
        same("consumerProgress -g billing -t orders -s true", ANY_RATE);
        same("consumerProgress", text -> ANY_ORDER.apply(text.replaceAll("(?<=CLUSTERING {6})\\d", "0")));
        consumerStatus(consumer.buildMQClientId());
        exports();
        consumer.shutdown();
    }

    private void consumerStatus(String client) throws Exception {
        // The properties, before the first blank line, are in a hash table.
        UnaryOperator<String> state = text -> ANY_ORDER.apply(text.substring(0, text.indexOf("\n\n")))
            + text.substring(text.indexOf("\n\n")).replaceAll("(?<=lastPullTimestamp=)\\d{17}|[ \\d]{11}\\.\\d\\d", "N");
        same("consumerStatus -g billing -i " + client, state);
        same("consumerStatus -g billing -b BROKER -s -i " + client, text -> state.apply(text.replaceAll("(?s)(?<=jstack#\n).+TID: .+", "STACKS")));
        String ours = ours("consumerStatus -g billing");
        String apaches = compare("consumerStatus", ours, apaches("consumerStatus -g billing"), text -> text.replaceAll("\\d{13}/", "TIME/"));
        UnaryOperator<String> file = text -> text.replaceAll("(?s).* (\\d{13}/\\S+).*", "$1");
        compare("consumerStatus in its file", Files.readString(home.resolve(file.apply(ours))), Files.readString(Path.of(file.apply(apaches))), state);
        // Apache's tool shares out the queues in the order of a hash table, and ours as consumers do.
        String allocate = "allocateMQ -t orders -i a,b,c";
        same(allocate, text -> text.replaceAll("\\d", "N"));
        assertEquals("01", ours(allocate).replaceAll("\\D", ""));
    }

    private void exports() throws Exception {
        for (String flags : List.of("-c DefaultCluster", "-c DefaultCluster -t -s", "-c DefaultCluster -g", "-b BROKER -t", "-b BROKER -g")) {
            sameFile("exportMetadata " + flags);
        }
        sameFile("exportConfigs -c DefaultCluster");
        sameFile("exportMetrics -c DefaultCluster");
        same("exportPopRecord -c DefaultCluster");
        // Apache's tool reads this flag the wrong way round.
        assertEquals(apaches("exportPopRecord -b BROKER -d false"), ours("exportPopRecord -b BROKER -d true"));
    }

    /** Compares an export, and the JSON that it writes but for its time, rates and the use of the disk. */
    private void sameFile(String export) throws Exception {
        String command = export + " -f " + home;
        String said = ours(command);
        Path file = Path.of(said.split(" ")[1]);
        String ours = Files.readString(file);
        Files.delete(file);
        compare(command, said, apaches(command), UnaryOperator.identity());
        String apaches = Files.readString(file);
        String changing = "(?<=(exportTime|Tps|DiskRatio)\":\"?)[\\d.E-]+";
        checks.add(() -> assertEquals(JSON.parse(apaches.replaceAll(changing, "0")), JSON.parse(ours.replaceAll(changing, "0")), command));
    }

    private void measuredSends() throws Exception {
        ours("updateTopic -b BROKER -t timed -r 2 -w 2");
        same("checkMsgSendRT -t timed -a 3 -s 5", text -> text.replaceAll("(?m)\\d+$|\\d+(?=\\.)", "MS"));
        assertEquals(6, apaches("printMsg -t timed").lines().filter(line -> line.endsWith("BODY: aaaaa")).count());
        same("sendMsgStatus -b a -c 2", text -> text.replaceAll("(?<=rt=|queueOffset=)\\d+|[0-9A-F]{32,}", "N"));
        sameRound("clusterRT -a 3 -i 600", 2, "0" + " ".repeat(15) + "\n", text -> text.replaceAll("\\d[\\d.]{3}[\\d ]{4}", "MS"));
        sameRound("clusterRT -a 3 -i 600 -c DefaultCluster -p true -m cellar", 1, "\n", text -> text.replaceAll("\\d+", "N"));
    }

    /** Compares the first round of a command that never ends; it has so many lines, and ends with this text. */
    private void sameRound(String command, int lines, String end, UnaryOperator<String> view) throws Exception {
        Process ours = Program.start(home, "mqadmin", words(command + " -n " + server.namesrv()));
        try (BufferedReader said = new BufferedReader(new InputStreamReader(ours.getInputStream(), StandardCharsets.UTF_8))) {
            compare(command, said.lines().limit(lines).collect(Collectors.joining("\n")),
                Mqadmin.runUntilItSays(server, end, words(command)).output.lines().limit(lines).collect(Collectors.joining("\n")), view);
        } finally {
            ours.destroy();
        }
    }

    private void traces() throws Exception {
        ours("updateTopic -b BROKER -t traced -r 1 -w 1");
        DefaultMQProducer producer = new DefaultMQProducer("tracing", true, null);
        introduce(producer, server, "p");
        closing(producer::shutdown);
        producer.start();
        // Its trace shares a message with that of the next.
        producer.send(message("traced", "another"));
        String query = "queryMsgTraceById -i " + producer.send(message("traced", "wanted")).getMsgId();
        tracingConsumer(server, "tracers", "traced");
        Until.holds("the traces are written", SOON.plusSeconds(15), () -> apaches(query).matches("(?s).*\nPub .*\nSub .*"));
        same(query);
    }

    private void offsets() throws Exception {
        String progress = "consumerProgress -t orders -g ";
        same("brokerConsumeStats -b BROKER");
        changes("resetOffsetByTime -g billing -t orders -s 2020-01-31#08:00:00:000", progress + "billing", "Diff Total: 3");
        changes("resetOffsetByTime -g billing -t orders -s 0 -b BROKER -q 0 -o 1", progress + "billing", "Diff Total: 2");
        changes("cloneGroupOffset -s billing -d audit -t orders", progress + "audit", "Diff Total: 2");
        changes("skipAccumulatedMessage -g billing -t orders", progress + "billing", "Diff Total: 0");
        // As with brokers of 4.x, the tool itself must now move a group without members.
        changes("updateBrokerConfig -b BROKER -k useServerSideResetOffset -v false", "getBrokerConfig -c DefaultCluster",
            String.format("%-50s=  false", "useServerSideResetOffset"));
        ours("resetOffsetByTime -g audit -t orders -s 0");
        changes("resetOffsetByTime -g audit -t orders -s 0", progress + "audit", "Diff Total: 3");
    }

    /** With a slave, which {@code -c} includes. tests/handover runs the same commands against secured servers. */
    private void usersAndPolicies() throws Exception {
        String create = "createUser -c DefaultCluster -u shop -p secret";
        String created = ours(create);
        same("getUser -b BROKER -u shop");
        apaches("deleteUser -c DefaultCluster -u shop");
        compare(create, created, apaches(create), ANY_ORDER);
        changes("updateUser -b BROKER -u shop -s disable", "listUser -c DefaultCluster", "disable");
        changes("createAcl -c DefaultCluster -s User:shop -r Topic:order*,Group:billing -a Pub,Sub -d Allow", "listAcl -b BROKER", "Topic:order*");
        changes("updateAcl -b BROKER -s User:shop -r Group:billing -a Sub -d Deny -i 10.0.0.0/8", "getAcl -c DefaultCluster -s User:shop", "10.0.0.0/8");
        String other = closing(Server.own()).broker();
        copyUser(other);
        changes("copyAcl -f BROKER -t " + other, "listAcl -b " + other, "Group:billing");
        same("deleteAcl -b BROKER -s User:shop -r Group:billing");
        ours("deleteUser -b BROKER -u shop");
        assertFalse(apaches("listUser -b BROKER").contains("shop"));
        same("deleteUser -b BROKER -u shop");
    }

    /** Only a broker with access control returns passwords, so the user comes from one. */
    private void copyUser(String to) throws Exception {
        Server secured = closing(Server.own("--user", "admin:admin-secret", "--user", "shop:secret", "--web-token", "token-of-the-tests"));
        String copy = "copyUser -u shop -f " + secured.broker() + " -t " + to;
        String copied = ours(copy + " --user admin:admin-secret");
        String seen = same("getUser -u shop -b " + to, UnaryOperator.identity());
        checks.add(() -> assertTrue(seen.contains("shop"), copy + " has no effect: " + seen));
        compare(copy, copied, normal(Mqadmin.runSigned(server, SecuredTest.as("admin"), words(copy)).output), ANY_ORDER);
    }

    private void servers() throws Exception {
        same("clusterList", ANY_RATE);
        same("clusterList -m");
        same("brokerStatus -b BROKER", text -> text.replaceAll("(?m)^(?!brokerVersion|boot|commitLogM|msgPut)(.*?: ).*", "$1"));
        same("haStatus -c DefaultCluster", ANY_RATE);
        same("cleanExpiredCQ");
        same("cleanUnusedTopic -c DefaultCluster");
        same("deleteExpiredCommitLog -b BROKER");
        changes("updateNamesrvConfig -k orderMessageEnable -v true", "getNamesrvConfig", String.format("%-50s=  true", "orderMessageEnable"));
        changes("updateKvConfig -s ORDER_TOPIC_CONFIG -k orders -v a:1", "updateOrderConf -m get -t orders", "a:1");
        ours("deleteKvConfig -s ORDER_TOPIC_CONFIG -k orders");
        assertFalse(ours("topicRoute -t orders").contains("a:1"));
        same("deleteKvConfig -s ORDER_TOPIC_CONFIG -k orders");
        // Not read back: the broker's next registration undoes it at any moment.
        same("wipeWritePerm -b a");
        same("addWritePerm -b a");
    }

    /** Compares a command, and another by which Apache's tool sees the effect of ours before it does the same itself. */
    private void changes(String command, String look, String effect) throws Exception {
        String ours = ours(command);
        String seen = same(look, text -> ANY_ORDER.apply(text.replaceAll("TPS: .*", "")));
        checks.add(() -> assertTrue(seen.contains(effect), command + " has no effect: " + seen));
        compare(command, ours, apaches(command), ANY_ORDER);
    }

    private void same(String command) throws Exception {
        same(command, UnaryOperator.identity());
    }

    private String same(String command, UnaryOperator<String> view) throws Exception {
        return compare(command, ours(command), apaches(command), view);
    }

    private String compare(String command, String ours, String apaches, UnaryOperator<String> view) {
        compared.add(command.split(" ")[0]);
        checks.add(() -> assertEquals(view.apply(apaches), view.apply(ours), command));
        return apaches;
    }

    private String ours(String command) throws Exception {
        return normal(Program.says(home, "mqadmin", words(command + " -n " + server.namesrv())));
    }

    private String apaches(String command) {
        return normal(Mqadmin.run(server, words(command)).output);
    }

    private String[] words(String command) {
        return command.replace("BROKER", server.broker()).split(" ");
    }

    /** Sorts the properties of messages, and drops the end of the last line, which Apache's tool sometimes lacks. */
    private static String normal(String text) {
        return PROPERTIES.matcher(text.replaceAll("\n\\z", "")).replaceAll(found ->
            Matcher.quoteReplacement(Arrays.stream(found.group().split(", ")).sorted().collect(Collectors.joining(", "))));
    }

    private Set<String> builtIn() throws Exception {
        return Pattern.compile("(?m)^  (?!help)(\\w+)  ").matcher(Program.says(home, "mqadmin", "--help")).results()
            .map(found -> found.group(1)).collect(Collectors.toCollection(TreeSet::new));
    }
}
