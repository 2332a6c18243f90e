package rmqlite;

import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** The admin API of the client under test, one per NameServer address, with the little that tests need of it. */
final class Admin {
    private static final Map<String, Admin> ALL = new ConcurrentHashMap<>();

    final DefaultMQAdminExt api;

    private Admin(String namesrv, RPCHook signer) {
        api = new DefaultMQAdminExt(signer);
        api.setNamesrvAddr(namesrv);
        api.setInstanceName(Names.unique("admin"));
        try {
            api.start();
        } catch (MQClientException e) {
            throw new IllegalStateException(e);
        }
    }

    static Admin of(Server server) {
        return ALL.computeIfAbsent(server.namesrv(), namesrv -> new Admin(namesrv, null));
    }

    /** Makes {@link #of} return a client that signs its requests to this server. */
    static void signIn(Server server, RPCHook signer) {
        ALL.put(server.namesrv(), new Admin(server.namesrv(), signer));
    }

    String masterAddress() {
        try {
            var info = api.examineBrokerClusterInfo();
            return info.getBrokerAddrTable().values().iterator().next().getBrokerAddrs().get(0L);
        } catch (Exception e) {
            throw new AssertionError("the NameServer does not tell its broker", e);
        }
    }

    String brokerName() {
        try {
            var info = api.examineBrokerClusterInfo();
            return info.getBrokerAddrTable().keySet().iterator().next();
        } catch (Exception e) {
            throw new AssertionError("the NameServer does not tell its broker", e);
        }
    }

    String cluster() {
        try {
            var info = api.examineBrokerClusterInfo();
            return info.getClusterAddrTable().keySet().iterator().next();
        } catch (Exception e) {
            throw new AssertionError("the NameServer does not tell its cluster", e);
        }
    }

    /** Creates a topic and waits until its route is known. */
    String createTopic(Server server, String topic, int queues) {
        try {
            TopicConfig config = new TopicConfig(topic);
            config.setReadQueueNums(queues);
            config.setWriteQueueNums(queues);
            api.createAndUpdateTopicConfig(server.broker(), config);
        } catch (Exception e) {
            throw new AssertionError("createAndUpdateTopicConfig " + topic, e);
        }
        awaitRoute(topic);
        return topic;
    }

    /**
     * Waits until the broker knows a running consumer's subscription to a topic; null stands for none. A client skips the
     * heartbeat that would tell it while it is sending another, so {@code announce} is repeated.
     */
    void awaitSubscription(String group, String topic, String expression, Announcement announce) {
        Until.holds("the broker knows the subscription " + expression, ClientTest.SOON, () -> {
            announce.send();
            var known = api.examineConsumerConnectionInfo(group).getSubscriptionTable().get(topic);
            return Objects.equals(expression, known == null ? null : known.getSubString());
        });
    }

    interface Announcement {
        void send() throws Exception;
    }

    void awaitRoute(String topic) {
        Until.holds("the route of " + topic + " is known", ClientTest.SOON,
            () -> !api.examineTopicRouteInfo(topic).getQueueDatas().isEmpty());
    }

    /** Number of messages in all queues of a topic. */
    long messages(String topic) throws Exception {
        long sum = 0;
        for (Map.Entry<MessageQueue, ?> queue : api.examineTopicStats(topic).getOffsetTable().entrySet()) {
            sum += api.maxOffset(queue.getKey()) - api.minOffset(queue.getKey());
        }
        return sum;
    }
}
