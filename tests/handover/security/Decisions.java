import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/**
 * The differential test of policy decisions: random users, policies, changes and requests go to both servers, and code and remark
 * must be equal, whether the request is allowed or not.
 */
final class Decisions {
    /** Topics and groups have the same names, so that a policy for the wrong type of resource would match. */
    private static final List<String> NAMES = List.of("ord", "order", "orders", "orders-eu", "Order", "pay");
    private static final List<String> PATTERNS = List.of("*", "*", "o*", "ord*", "order*", "orders*", "orders-*", "p*", "ord*s*", "*s");
    private static final List<String> OTHER_RESOURCES = List.of("*", "*", "Cluster:*", "Cluster:DefaultCluster", "Cluster:Default*",
        "Cluster:Other", "Namespace:*");
    private static final List<String> ACTIONS = List.of("All", "Pub", "Sub", "Create", "Update", "Delete", "Get", "List");
    private static final List<String> ADDRESSES = List.of("127.0.0.1", "127.0.0.2", "127.0.1.1", "127.1.0.1");
    private static final List<String> NETWORKS = List.of("127.0.0.1", "127.0.0.2", "127.0.1.1", "127.0.0.2/31", "127.0.0.0/24",
        "127.0.0.9/16", "127.0.0.0/8", "10.0.0.0/8", "::1");
    private static final List<String> OUTCOMES = List.of("no matched policies", "the decision is deny", "is disabled", "is not found",
        "check signature failed", "username cannot be null");
    private static final int REQUESTS_PER_USER = 60;
    /** A broker rejects a POP that arrives more than 500 ms after its bornTime. This one is in the year 2100. */
    private static final long NEVER_LATE_MS = 4_102_444_800_000L;

    private final Comparison both;
    private final Random random;
    private final boolean hasPrecedence;
    private final Map<String, Integer> outcomes = new TreeMap<>();

    /** Apache 5.3.3 sorts policies wrongly, so without {@code hasPrecedence} a user gets at most one policy of each type. */
    Decisions(Comparison both, long seed, boolean hasPrecedence) {
        this.both = both;
        this.hasPrecedence = hasPrecedence;
        random = new Random(seed);
    }

    /** Returns how often each outcome occurred. */
    Map<String, Integer> run(int users) throws Exception {
        for (Node node : List.of(both.apache, both.lite)) {
            for (String name : NAMES) {
                node.setUp(Node.createGroup(name));
                createWithMessage(node, name, name);
                createWithMessage(node, "%RETRY%" + name, name);
            }
        }
        for (int i = 0; i < users; i++) {
            testUser("random" + i, i);
        }
        intendedDifferences();
        both.finish();
        Scene.check(!hasPrecedence || outcomes.size() == OUTCOMES.size() + 1, "some outcomes never occurred: " + outcomes);
        return outcomes;
    }

    /** Apache fills its queues in the background, so a queue that starts empty would make the result of a pull depend on timing. */
    private static void createWithMessage(Node node, String topic, String group) throws Exception {
        node.setUp(Node.createTopic(topic));
        long offset = number(node.setUp(send(topic, group)), "queueOffset");
        Scene.check(offset == 0, "another part has sent to " + topic + " on " + node.name + ", so the servers would differ");
        Scene.await(node.name + " serves " + topic, 60, () -> node.call(Node.ADMIN, pull(11, topic, group)).getCode() == 0);
    }

    private void testUser(String user, int number) throws Exception {
        both.same(Node.ADMIN, Node.createUser(user));
        for (int i = hasPrecedence ? 1 + random.nextInt(14) : 1; i > 0; i--) {
            both.same(Node.ADMIN, Node.putAcl(3006, user, "Custom", entry()));
        }
        for (int i = random.nextInt(hasPrecedence ? 5 : 2); i > 0; i--) {
            both.same(Node.ADMIN, Node.putAcl(3006, user, "Default", entry()));
        }
        requests(user, REQUESTS_PER_USER);
        both.same(Node.ADMIN, change(user, number));
        requests(user, REQUESTS_PER_USER / 4);
    }

    private Node.Request change(String user, int number) {
        switch (number % (hasPrecedence ? 8 : 3)) {
            case 0: return new Node.Request(3002, "{'userStatus':'disable'}", "username", user);
            case 1: return new Node.Request(3002, "{'userType':'Super'}", "username", user);
            case 2: return new Node.Request(3008, null, "subject", "User:" + user);
            case 3: return new Node.Request(3008, null, "subject", "User:" + user, "resource", resource());
            default: return Node.putAcl(3007, user, "Custom", entry());
        }
    }

    private void requests(String user, int count) throws Exception {
        String policies = both.same(Node.ADMIN, new Node.Request(3009, null, "subject", "User:" + user));
        for (int i = 0; i < count; i++) {
            Node.Caller caller = caller(user);
            Node.Request request = request(pick(NAMES), pick(NAMES));
            RemotingCommand ofApache = both.apache.call(caller, request);
            if (ofApache.getCode() == 0 && (request.code == 10 || request.code == 310)) {
                awaitInQueue(request.field(request.code == 10 ? "topic" : "b"), number(ofApache, "queueOffset"));
            }
            String response = both.same(caller + ": " + request + "\n  policies: " + policies,
                Comparison.codeAndRemark(ofApache), Comparison.codeAndRemark(both.lite.call(caller, request)));
            outcomes.merge(OUTCOMES.stream().filter(response::contains).findAny().orElse("allowed"), 1, Integer::sum);
        }
    }

    /** Waits until Apache has added a message to its queue, because the next request may be a POP. */
    private void awaitInQueue(String topic, long offset) throws Exception {
        // No POP reads these, and the message may have gone to the dead-letter queue instead.
        if (topic.startsWith("%RETRY%")) {
            return;
        }
        Node.Request maxOffset = new Node.Request(30, null, "topic", topic, "queueId", 0);
        Scene.await(both.apache.name + " serves offset " + offset + " of " + topic, 60,
            () -> number(both.apache.call(Node.ADMIN, maxOffset), "offset") > offset);
    }

    private static long number(RemotingCommand response, String field) {
        return Long.parseLong(response.getExtFields().get(field));
    }

    private Node.Caller caller(String user) {
        switch (random.nextInt(50)) {
            case 0: return new Node.Caller(null, null, pick(ADDRESSES));
            case 1: return new Node.Caller(user, "wrong", pick(ADDRESSES));
            case 2: return new Node.Caller(user.toUpperCase(), user + "-secret", pick(ADDRESSES));
            default: return new Node.Caller(user, user + "-secret", pick(ADDRESSES));
        }
    }

    private String entry() {
        String sources = random.nextInt(3) == 0 ? ",'sourceIps':" + some(NETWORKS, 2) : "";
        String decision = random.nextInt(3) == 0 ? "Deny" : "Allow";
        return "{'resource':'" + resource() + "','actions':" + some(ACTIONS, 5) + ",'decision':'" + decision + "'" + sources + "}";
    }

    private String resource() {
        int kind = random.nextInt(5);
        return kind == 0 ? pick(OTHER_RESOURCES) : (kind <= 2 ? "Topic:" : "Group:") + pick(random.nextInt(3) == 0 ? NAMES : PATTERNS);
    }

    private Node.Request request(String topic, String group) {
        String queue = "{'topic':'" + topic + "','brokerName':'broker-a','queueId':0}";
        String lock = "{'consumerGroup':'" + group + "','clientId':'c','mqSet':[" + queue + "]}";
        String topicOrRetry = random.nextInt(4) == 0 ? "%RETRY%" + group : topic;
        return pick(List.of(
            send(topicOrRetry, group),
            new Node.Request(310, "body", "a", group, "b", topicOrRetry, "c", "TBW102", "d", 1, "e", 0, "f", 0, "g", 1, "h", 0, "i", "", "j", 0),
            pull(11, topicOrRetry, group),
            new Node.Request(12, null, "topic", topic, "key", "absent", "maxNum", 1, "beginTimestamp", 0, "endTimestamp", 1),
            new Node.Request(14, null, "consumerGroup", group, "topic", topicOrRetry, "queueId", 0),
            new Node.Request(15, null, "consumerGroup", group, "topic", topicOrRetry, "queueId", 0, "commitOffset", 0),
            new Node.Request(31, null, "topic", topic, "queueId", 0),
            new Node.Request(32, null, "topic", topic, "queueId", 0),
            new Node.Request(34, "{'clientID':'c','consumerDataSet':[{'groupName':'" + group + "','consumeType':'CONSUME_PASSIVELY',"
                + "'messageModel':'CLUSTERING','consumeFromWhere':'CONSUME_FROM_FIRST_OFFSET','subscriptionDataSet':[{'topic':'" + topicOrRetry
                + "','subString':'*','subVersion':1}]}]}"),
            new Node.Request(34, "{'clientID':'c','producerDataSet':[{'groupName':'" + group + "'}]}"),
            new Node.Request(35, null, "clientID", "c", "consumerGroup", group),
            new Node.Request(38, null, "consumerGroup", group),
            new Node.Request(41, lock),
            new Node.Request(42, lock),
            new Node.Request(202, null, "topic", topic),
            new Node.Request(208, null, "consumerGroup", group, "topic", topic),
            new Node.Request(215, null, "topic", topic + "-absent"),
            new Node.Request(300, null, "topic", topic),
            new Node.Request(343, null, "group", group),
            new Node.Request(351, null, "topic", topic),
            new Node.Request(352, null, "group", group),
            new Node.Request(353, null, "group", group, "topic", topic),
            new Node.Request(200050, null, "consumerGroup", group, "topic", topic, "queueId", 0, "maxMsgNums", 1, "invisibleTime", 600_000,
                "pollTime", 0, "bornTime", NEVER_LATE_MS, "initMode", 0),
            Node.createTopic(topic),
            new Node.Request(3003, null, "username", "absent"),
            new Node.Request(3004, null, "username", "absent")));
    }

    private static Node.Request send(String topic, String producerGroup) {
        return new Node.Request(10, "body", "producerGroup", producerGroup, "topic", topic, "defaultTopic", "TBW102", "defaultTopicQueueNums", 1,
            "queueId", 0, "sysFlag", 0, "bornTimestamp", 1, "flag", 0, "properties", "", "reconsumeTimes", 0);
    }

    private static Node.Request pull(int code, String topic, String group) {
        return new Node.Request(code, null, "consumerGroup", group, "topic", topic, "queueId", 0, "queueOffset", 0, "maxMsgNums", 1, "sysFlag", 4,
            "commitOffset", 0, "suspendTimeoutMillis", 0, "subscription", "*", "subVersion", 0, "expressionType", "TAG");
    }

    /** Where rmq-lite follows the permission table of the releases after 5.5.0. The random requests leave these codes out. */
    private void intendedDifferences() throws Exception {
        both.same(Node.ADMIN, Node.createUser("subscriber"));
        both.same(Node.ADMIN, Node.putAcl(3006, "subscriber", "Custom", "{'resource':'Topic:pay','actions':['Sub'],'decision':'Allow'}"));
        Node.Caller caller = Node.Caller.of("subscriber");
        String denied = "16 User:subscriber has no permission to access .*";
        for (Node.Request request : List.of(new Node.Request(21, null), new Node.Request(26, null), new Node.Request(28, null),
            new Node.Request(43, null), Node.createGroup("ord"), new Node.Request(201, null), pull(361, "ord", "ord"))) {
            both.differs("Apache checks only the signature", caller, request, "(?!16 ).*", denied);
        }
        for (Node.Request request : List.of(new Node.Request(29, null, "topic", "pay", "queueId", 0, "timestamp", 0),
            new Node.Request(30, null, "topic", "pay", "queueId", 0))) {
            both.differs("Sub is enough since 5.5.1", caller, request, denied, "0 .*");
        }
    }

    private <T> T pick(List<T> choices) {
        return choices.get(random.nextInt(choices.size()));
    }

    /** Returns a JSON list of one to {@code max} different choices. */
    private String some(List<String> choices, int max) {
        List<String> shuffled = new ArrayList<>(choices);
        Collections.shuffle(shuffled, random);
        return shuffled.stream().limit(1 + random.nextInt(max)).collect(Collectors.joining("','", "['", "']"));
    }
}
