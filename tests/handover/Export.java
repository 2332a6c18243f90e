import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RemotingClient;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.remoting.protocol.RemotingSerializable;
import org.apache.rocketmq.remoting.protocol.RequestCode;
import org.apache.rocketmq.remoting.protocol.body.ConsumerOffsetSerializeWrapper;
import org.apache.rocketmq.remoting.protocol.body.SubscriptionGroupWrapper;
import org.apache.rocketmq.remoting.protocol.body.TopicConfigSerializeWrapper;

/**
 * {@code rmq-lite export} against the running Apache broker of a scene: it changes nothing there, and a server that starts from the
 * file has the same unread messages for {@link Scene#GROUP}.
 */
@SuppressWarnings("deprecation")
final class Export {
    private static final int LAST = 25;

    private final Scene scene;
    private final String lite;
    private final String topic;

    private Export(Scene scene, String lite, String topic) {
        this.scene = scene;
        this.lite = lite;
        this.topic = topic;
    }

    /** The group must have an offset in every queue of the topic, and more than {@link #LAST} unread messages. */
    static void check(Scene scene, String lite, String broker, String topic) throws Exception {
        Export export = new Export(scene, lite, topic);
        List<MessageExt> unread = export.unread("127.0.0.1:" + scene.namesrv);
        Scene.check(unread.size() > LAST, "only " + unread.size() + " unread messages");
        DefaultMQProducer client = scene.dress(new DefaultMQProducer("export_asker"));
        client.start();
        RemotingClient remoting = client.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl().getRemotingClient();
        String before = export.tables(remoting, broker);
        String notes = export.run("all");
        Scene.check(notes.contains("pending timer messages") && !notes.contains("unknown"), notes);
        export.run("last", "--topic", topic, "--last", Integer.toString(LAST));
        export.run("redacted", "--topic", topic, "--since", "1h", "--redact");
        String after = export.tables(remoting, broker);
        client.shutdown();
        Scene.check(before.equals(after), "the export has changed\n  " + before + "\nto\n  " + after);

        same(describe(unread), describe(export.unreadInSeed("all")));
        same(describe(unread.subList(unread.size() - LAST, unread.size())), describe(export.unreadInSeed("last")));
        same(ids(unread), ids(export.unreadInSeed("redacted")));
        Scene.step("rmq-lite exports Apache's cluster without changing it, and reproduces the unread messages");
    }

    /** Exports to a file of this name, and returns what the command printed. */
    private String run(String name, String... flags) throws Exception {
        List<String> command = new ArrayList<>(List.of(lite, "export", "-n", "127.0.0.1:" + scene.namesrv, "-o", seed(name)));
        command.addAll(Arrays.asList(flags));
        Process process = scene.background("export-" + name, command);
        Scene.check(process.waitFor(60, TimeUnit.SECONDS) && process.exitValue() == 0, command + " failed");
        return Files.readString(scene.work.resolve("export-" + name + ".log"));
    }

    private String seed(String name) {
        return scene.work.resolve("export-" + name + ".jsonl").toString();
    }

    /** Lists the broker's topics, groups and rows of offsets, but for those that it creates by itself, and the group's offsets. */
    private String tables(RemotingClient remoting, String broker) throws Exception {
        TreeSet<String> names = new TreeSet<>();
        get(remoting, broker, RequestCode.GET_ALL_TOPIC_CONFIG, TopicConfigSerializeWrapper.class).getTopicConfigTable()
            .keySet().forEach(name -> names.add("topic " + name));
        get(remoting, broker, RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG, SubscriptionGroupWrapper.class).getSubscriptionGroupTable()
            .keySet().forEach(name -> names.add("group " + name));
        get(remoting, broker, RequestCode.GET_ALL_CONSUMER_OFFSET, ConsumerOffsetSerializeWrapper.class).getOffsetTable()
            .forEach((name, offsets) -> names.add("offsets " + name + (name.startsWith(topic + "@") ? new TreeMap<>(offsets) : "")));
        names.removeIf(name -> name.contains("RMQ_SYS") || name.contains("rmq_sys"));
        return names.toString();
    }

    private static <T> T get(RemotingClient remoting, String broker, int code, Class<T> body) throws Exception {
        RemotingCommand response = remoting.invokeSync(broker, RemotingCommand.createRequestCommand(code, null), 20_000);
        Scene.check(response.getCode() == 0, response.toString());
        return RemotingSerializable.decode(response.getBody(), body);
    }

    private List<MessageExt> unreadInSeed(String name) throws Exception {
        Path ports = scene.work.resolve("seeded-" + name + ".json");
        Process server = scene.background("seeded-" + name,
            List.of(lite, "start", "--headless", "--ephemeral", "--free-ports", "--seed", seed(name), "--ports-file", ports.toString()));
        Scene.await("the seeded server is ready", 60, () -> {
            Scene.check(server.isAlive(), "the server does not start from " + seed(name));
            return Files.exists(ports);
        });
        Matcher namesrv = Pattern.compile("\"namesrv\":\\s*\"([^\"]+)\"").matcher(Files.readString(ports));
        Scene.check(namesrv.find(), "no NameServer in " + ports);
        List<MessageExt> unread = unread(namesrv.group(1));
        server.destroy();
        Scene.awaitEnd(server);
        return unread;
    }

    /** Returns the messages that the group has not consumed, in the order of the log. */
    private List<MessageExt> unread(String namesrv) throws Exception {
        DefaultMQPullConsumer puller = new DefaultMQPullConsumer(Scene.GROUP);
        puller.setNamesrvAddr(namesrv);
        puller.setInstanceName("export-" + System.nanoTime());
        puller.setConsumerPullTimeoutMillis(20_000);
        puller.start();
        List<MessageExt> unread = new ArrayList<>();
        for (MessageQueue queue : puller.fetchSubscribeMessageQueues(topic)) {
            long next = puller.fetchConsumeOffset(queue, true);
            Scene.check(next >= 0, "the group has no offset in " + queue);
            for (PullResult result = puller.pull(queue, "*", next, 32); result.getPullStatus() == PullStatus.FOUND;
                result = puller.pull(queue, "*", result.getNextBeginOffset(), 32)) {
                unread.addAll(result.getMsgFoundList());
            }
        }
        puller.shutdown();
        unread.sort(Comparator.comparingLong(MessageExt::getCommitLogOffset));
        return unread;
    }

    private static List<String> describe(List<MessageExt> messages) {
        return messages.stream().map(message -> {
            Map<String, String> properties = new TreeMap<>(message.getProperties());
            properties.keySet().removeAll(List.of("MIN_OFFSET", "MAX_OFFSET"));
            return String.join(" ", "queue " + message.getQueueId(), "body " + Arrays.hashCode(message.getBody()), properties.toString(),
                "born " + message.getBornTimestamp() + message.getBornHost(), "stored " + message.getStoreTimestamp());
        }).collect(Collectors.toList());
    }

    private static List<String> ids(List<MessageExt> messages) {
        return messages.stream().map(message -> message.getMsgId() + " " + message.getTags() + " " + message.getBody().length)
            .collect(Collectors.toList());
    }

    private static void same(List<String> wanted, List<String> found) {
        Scene.check(wanted.equals(found), "Apache has these unread messages:\n  " + wanted + "\nbut the seed has:\n  " + found);
    }
}
