import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.PopCallback;
import org.apache.rocketmq.client.consumer.PopResult;
import org.apache.rocketmq.client.impl.CommunicationMode;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.impl.consumer.PullResultExt;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.common.sysflag.PullSysFlag;
import org.apache.rocketmq.remoting.protocol.header.ExtraInfoUtil;
import org.apache.rocketmq.remoting.protocol.header.PopMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.PullMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.QueryConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.UpdateConsumerOffsetRequestHeader;

/**
 * Hands a directory to one version of Apache with {@code enableLmq}, and back: lite topics, other LMQs, offsets and recalled timers.
 * {@code Versions <rmq-lite> <oracle/apache> <jars>}, see run.sh.
 */
@SuppressWarnings("deprecation")
public final class Versions extends Scene {
    private static final String TOPIC = "Parent";
    private static final String TIMERS = "Timers";
    private static final String LITE = "%LMQ%$Parent$session";
    private static final String LMQ = "%LMQ%device";
    /** An LMQ that Apache creates. */
    private static final String NEW_LMQ = "%LMQ%new";
    /** Topic and group of each kind of row in {@code lmqConsumerOffset.json}. */
    private static final String[][] OFFSETS = {{TOPIC, GROUP}, {LITE, GROUP}, {LMQ, "%LMQ%group"}};
    private static final int TIMEOUT_MS = 20_000;
    /** Longer than from a send to the stop that follows it, so that the next server has the timer. */
    private static final int TIMER_MS = 6_000;

    private final String lite;
    private final Path data = work.resolve("data");
    private final String broker = "127.0.0.1:" + (namesrv + 4);
    private final List<String> sent = new ArrayList<>();
    private DefaultMQProducer producer;

    private Versions(String lite) throws Exception {
        super("versions-", 10, 0, 2, 4, 5);
        this.lite = lite;
    }

    public static void main(String[] args) throws Exception {
        int status = 0;
        Versions versions = new Versions(args[0]);
        try {
            versions.run(args[1], args[2]);
        } catch (Throwable e) {
            status = 1;
            versions.showLogs();
            showFailure("hand-over with " + args[2], e);
        } finally {
            versions.close();
        }
        System.exit(status);
    }

    private void run(String apache, String jars) throws Exception {
        String version = Path.of(jars).getFileName() + ": ";
        Process first = start("lite-1", List.of(lite));
        send("lite", LMQ);
        commit(3);
        sendTimers("lite");
        stop(first);

        Process middle = start("apache", List.of("env", "APACHE_LIB=" + jars, apache), "enableLmq=true", "enableMultiDispatch=true");
        checkLmqs("Apache");
        checkOffsets(3);
        step(version + "Apache serves the LMQs and knows every offset");
        awaitTimers("lite first", "lite last");
        step(version + "Apache delivers the timers except the recalled one");
        send("apache", LMQ + "," + NEW_LMQ);
        checkLmqs("Apache");
        commit(5);
        sendTimers("apache");
        stop(middle);

        Process last = start("lite-2", List.of(lite));
        checkAfterApache();
        awaitTimers("lite first", "lite last", "apache first", "apache last");
        checkPop();
        stop(last);
        step(version + "rmq-lite serves what Apache added, and delivers the timers except the recalled one");

        // What is left is a store as Apache writes it.
        Process removal = background("rm", List.of("rm", "-r", data.resolve("broker/lmq").toString(), data.resolve("broker/checkpoint").toString()));
        check(removal.waitFor(60, TimeUnit.SECONDS) && removal.exitValue() == 0, "cannot remove the index of the LMQs");
        Process fresh = start("lite-3", List.of(lite));
        checkAfterApache();
        send("lite again", LMQ);
        checkLmqs("rmq-lite");
        stop(fresh);
        Process check = background("check", List.of(lite, "store", "check", data.resolve("broker").toString(), "--set", "maxHashSlotNum=1000",
            "--set", "maxIndexNum=4000"));
        check(check.waitFor(60, TimeUnit.SECONDS) && check.exitValue() == 0, "store check has found damage");
        step(version + "rmq-lite opens LMQs that exist only in Apache's format");
    }

    private void checkAfterApache() throws Exception {
        checkLmqs("rmq-lite");
        check(read(NEW_LMQ).equals(sent.subList(7, 14)), NEW_LMQ + " has " + read(NEW_LMQ));
        checkOffsets(5);
    }

    /** Sends each body to the lite topic and to these LMQs. With five entries a file, Apache's queues have several. */
    private void send(String by, String lmqs) throws Exception {
        for (int i = 0; i < 7; i++) {
            String body = by + " " + i;
            for (String names : List.of(LITE, lmqs)) {
                Message message = new Message(TOPIC, body.getBytes(StandardCharsets.UTF_8));
                // Apache 5.3 does not know __LITE_TOPIC.
                MessageAccessor.putProperty(message, MessageConst.PROPERTY_INNER_MULTI_DISPATCH, names);
                if (names.equals(LITE)) {
                    MessageAccessor.putProperty(message, "__LITE_TOPIC", "session");
                }
                producer.send(message, (queues, ignored, argument) -> queues.get(0), null);
            }
            sent.add(body);
        }
    }

    private void checkLmqs(String who) throws Exception {
        for (String name : List.of(LITE, LMQ)) {
            await(who + " has all of " + name, 60, () -> api().getMaxOffset(broker, new MessageQueue(name, "broker-a", 0), TIMEOUT_MS) >= sent.size());
            check(read(name).equals(sent), who + " serves " + name + " as " + read(name));
        }
    }

    /** Sends three timers and recalls the second, which is due before the third. */
    private void sendTimers(String by) throws Exception {
        long dueMs = 0;
        for (String name : List.of("first", "recalled", "last")) {
            Message message = new Message(TIMERS, (by + " " + name).getBytes(StandardCharsets.UTF_8));
            dueMs = Math.max(dueMs + 1_000, System.currentTimeMillis() + TIMER_MS);
            message.setDeliverTimeMs(dueMs);
            SendResult result = producer.send(message, (queues, ignored, argument) -> queues.get(0), null);
            if (name.equals("recalled")) {
                await("the route of " + TIMERS, 60, () -> !producer.fetchPublishMessageQueues(TIMERS).isEmpty());
                producer.recallMessage(TIMERS, result.getRecallHandle());
            }
        }
    }

    private void awaitTimers(String... wanted) throws Exception {
        await("delivered: " + List.of(wanted), 60, () -> read(TIMERS).containsAll(List.of(wanted)));
        check(read(TIMERS).stream().noneMatch(body -> body.endsWith("recalled")), "delivered " + read(TIMERS));
    }

    private List<String> read(String topic) throws Exception {
        List<String> bodies = new ArrayList<>();
        for (;;) {
            PullMessageRequestHeader header = new PullMessageRequestHeader();
            header.setConsumerGroup(GROUP);
            header.setTopic(topic);
            header.setQueueId(0);
            header.setQueueOffset((long) bodies.size());
            header.setMaxMsgNums(32);
            header.setSysFlag(PullSysFlag.buildSysFlag(false, false, true, false));
            header.setCommitOffset(0L);
            header.setSuspendTimeoutMillis(0L);
            header.setSubscription("*");
            header.setSubVersion(0L);
            header.setExpressionType("TAG");
            byte[] found = ((PullResultExt) api().pullMessage(broker, header, TIMEOUT_MS, CommunicationMode.SYNC, null)).getMessageBinary();
            if (found == null || found.length == 0) {
                return bodies;
            }
            MessageDecoder.decodes(ByteBuffer.wrap(found)).forEach(message -> bodies.add(new String(message.getBody(), StandardCharsets.UTF_8)));
        }
    }

    /** The client makes each receipt from the message's offset in the LMQ. */
    private void checkPop() throws Exception {
        PopMessageRequestHeader header = new PopMessageRequestHeader();
        header.setConsumerGroup("%LMQ%popping");
        header.setTopic(NEW_LMQ);
        header.setQueueId(0);
        header.setMaxMsgNums(3);
        header.setInvisibleTime(600_000);
        header.setBornTime(System.currentTimeMillis());
        header.setPollTime(TIMEOUT_MS);
        CompletableFuture<PopResult> answer = new CompletableFuture<>();
        api().popMessageAsync("broker-a", broker, header, TIMEOUT_MS, new PopCallback() {
            @Override
            public void onSuccess(PopResult result) {
                answer.complete(result);
            }

            @Override
            public void onException(Throwable cause) {
                answer.completeExceptionally(cause);
            }
        });
        List<Long> offsets = new ArrayList<>();
        for (MessageExt message : answer.get(30, TimeUnit.SECONDS).getMsgFoundList()) {
            offsets.add(ExtraInfoUtil.getQueueOffset(ExtraInfoUtil.split(message.getProperty(MessageConst.PROPERTY_POP_CK))));
        }
        check(offsets.equals(List.of(0L, 1L, 2L)), "popped offsets " + offsets);
    }

    private void commit(long offset) throws Exception {
        read(TOPIC); // creates the group
        for (String[] row : OFFSETS) {
            UpdateConsumerOffsetRequestHeader header = new UpdateConsumerOffsetRequestHeader();
            header.setTopic(row[0]);
            header.setConsumerGroup(row[1]);
            header.setQueueId(0);
            header.setCommitOffset(offset);
            api().updateConsumerOffset(broker, header, TIMEOUT_MS);
        }
    }

    private void checkOffsets(long wanted) throws Exception {
        for (String[] row : OFFSETS) {
            QueryConsumerOffsetRequestHeader header = new QueryConsumerOffsetRequestHeader();
            header.setTopic(row[0]);
            header.setConsumerGroup(row[1]);
            header.setQueueId(0);
            long found = api().queryConsumerOffset(broker, header, TIMEOUT_MS);
            check(found == wanted, row[1] + " is at " + found + " in " + row[0] + ", not at " + wanted);
        }
    }

    private MQClientAPIImpl api() {
        return producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl();
    }

    private Process start(String name, List<String> executable, String... keys) throws Exception {
        Path ports = work.resolve(name + ".json");
        List<String> command = new ArrayList<>(executable);
        command.addAll(List.of("start", "--headless", "--data-dir", data.toString(), "--namesrv-port", Integer.toString(namesrv),
            "--broker-port", Integer.toString(namesrv + 4), "--ports-file", ports.toString()));
        List<String> all = new ArrayList<>(List.of("mappedFileSizeCommitLog=1048576", "mappedFileSizeConsumeQueue=100", "maxHashSlotNum=1000",
            "maxIndexNum=4000", "recallMessageEnable=true"));
        all.addAll(NEVER_BUSY_KEYS);
        all.addAll(List.of(keys));
        all.forEach(key -> command.addAll(List.of("--set", key)));
        Process process = background(name, command);
        await(name + " is ready", 60, () -> {
            check(process.isAlive(), name + " has ended");
            return Files.exists(ports);
        });
        producer = dress(new DefaultMQProducer("versions_producer"));
        producer.start();
        return process;
    }

    private void stop(Process process) throws Exception {
        producer.shutdown();
        process.destroy();
        awaitEnd(process);
    }
}
