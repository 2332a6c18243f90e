package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import org.junit.jupiter.api.Test;

/** Ordered messages: the steps of each order arrive as they were sent, whoever consumes and whatever happens. */
class OrderTest extends ClientTest {
    private static final int ORDERS = 12;

    /** Decides about one message; {@code false} suspends its queue for a moment. */
    private interface Step {
        boolean done(MessageExt message) throws Exception;
    }

    /** Steps as all members of a group have taken them, in the order of time. */
    private final List<String> taken = Collections.synchronizedList(new ArrayList<>());

    private DefaultMQPushConsumer member(Server server, String group, String topic, Step step) throws Exception {
        DefaultMQPushConsumer consumer = newPushConsumer(server, group);
        consumer.setConsumeThreadMax(4);
        consumer.setConsumeThreadMin(4);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerOrderly) (batch, context) -> {
            context.setSuspendCurrentQueueTimeMillis(1_000);
            for (MessageExt message : batch) {
                try {
                    if (!step.done(message)) {
                        return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
                    }
                } catch (Exception e) {
                    throw new IllegalStateException(e);
                }
                taken.add(text(message));
            }
            return ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
        return consumer;
    }

    /** Sends steps of all orders in turn; an order's steps go to one queue. */
    private static List<String> send(DefaultMQProducer producer, String topic, int from, int to) throws Exception {
        List<String> bodies = new ArrayList<>();
        for (int step = from; step < to; step++) {
            for (int order = 0; order < ORDERS; order++) {
                String body = order + "/" + step;
                producer.send(message(topic, body), (queues, message, id) -> queues.get((Integer) id % queues.size()), order);
                bodies.add(body);
            }
        }
        return bodies;
    }

    private void awaitTaken(List<String> bodies, int seconds) {
        Set<String> wanted = new TreeSet<>(bodies);
        try {
            Until.holds("all steps are taken", SOON.plusSeconds(seconds), () -> {
                synchronized (taken) {
                    wanted.removeAll(taken);
                }
                return wanted.isEmpty();
            });
        } catch (AssertionError late) {
            throw new AssertionError(late.getMessage() + "; missing " + wanted, late);
        }
    }

    /** A step is taken only after the one before it; what comes again, comes in order again. */
    private static void assertInOrder(List<String> steps) {
        Map<String, Integer> last = new HashMap<>();
        for (String body : steps) {
            String[] parts = body.split("/");
            int step = Integer.parseInt(parts[1]);
            int before = last.getOrDefault(parts[0], -1);
            assertTrue(step == before + 1 || step <= before, body + " comes after step " + before + " in " + steps);
            last.put(parts[0], step);
        }
        assertNoneEarly(steps);
    }

    /** No step is taken for the first time before the one before it was. */
    private static void assertNoneEarly(List<String> steps) {
        Map<String, Integer> furthest = new HashMap<>();
        for (String body : steps) {
            String[] parts = body.split("/");
            int step = Integer.parseInt(parts[1]);
            assertTrue(step <= furthest.getOrDefault(parts[0], -1) + 1, body + " comes early in " + steps);
            furthest.merge(parts[0], step, Math::max);
        }
    }

    private List<String> taken() {
        synchronized (taken) {
            return new ArrayList<>(taken);
        }
    }

    /** Two members share the queues; each order keeps its order and comes once. */
    @Test
    void twoMembers() throws Exception {
        Server server = Server.shared();
        String topic = Admin.of(server).createTopic(server, Names.unique("order"), 4);
        String group = Names.unique("g");
        Set<String> clients = Collections.synchronizedSet(new TreeSet<>());
        List<DefaultMQPushConsumer> members = new ArrayList<>();
        for (String name : List.of("one", "two")) {
            members.add(member(server, group, topic, message -> clients.add(name) || true));
            int each = 4 / members.size();
            // While queues move a client may consume and not commit any more: what it has just had would come again.
            Until.holds("each has " + each + " queues", SOON.plusSeconds(30),
                () -> members.stream().allMatch(member -> Received.queues(member, topic).size() == each));
        }
        awaitTaken(send(producer(server), topic, 0, 20), 30);
        assertEquals(Set.of("one", "two"), clients);
        assertEquals(ORDERS * 20, taken().size());
        assertInOrder(taken());
    }

    /** With one queue the order is that of all messages, whichever member holds the queue. */
    @Test
    void globalOrder() throws Exception {
        Server server = Server.shared();
        String topic = Admin.of(server).createTopic(server, Names.unique("global"), 1);
        String group = Names.unique("g");
        DefaultMQPushConsumer one = member(server, group, topic, message -> true);
        DefaultMQPushConsumer two = member(server, group, topic, message -> true);
        // Of two members the one with the smaller id gets the only queue, also when the other one had it first.
        boolean oneHolds = one.buildMQClientId().compareTo(two.buildMQClientId()) < 0;
        DefaultMQPushConsumer holder = oneHolds ? one : two;
        DefaultMQPushConsumer other = oneHolds ? two : one;
        Until.holds("the queue is where it belongs", SOON.plusSeconds(30),
            () -> Received.queues(holder, topic).size() == 1 && Received.queues(other, topic).isEmpty());
        DefaultMQProducer producer = producer(server);
        List<String> sent = send(producer, topic, 0, 10);
        awaitTaken(sent, 30);
        assertEquals(sent, taken());
        // The member that holds the queue leaves in order: the other one goes on at once.
        holder.shutdown();
        sent.addAll(send(producer, topic, 10, 20));
        awaitTaken(sent, 0);
        assertInOrder(taken());
        assertEquals(sent, new ArrayList<>(new java.util.LinkedHashSet<>(taken())));
    }

    /** A member that gives a topic up goes on with another one, and who takes over its queue need not wait for its lock. */
    @Test
    void unsubscribe() throws Exception {
        Server server = Server.shared();
        Oracle.apacheFails(server, "a lock that nobody takes back holds for a minute");
        String topic = Admin.of(server).createTopic(server, Names.unique("given_up"), 1);
        String kept = Admin.of(server).createTopic(server, Names.unique("kept"), 1);
        String group = Names.unique("g");
        DefaultMQPushConsumer first = member(server, group, topic, message -> true);
        first.subscribe(kept, "*");
        DefaultMQProducer producer = producer(server);
        List<String> sent = send(producer, topic, 0, 2);
        awaitTaken(sent, 30);
        first.unsubscribe(topic);
        // A client says so with its next heartbeat, and every 30 s it sends one.
        Admin.of(server).awaitSubscription(group, topic, null,
            first.getDefaultMQPushConsumerImpl().getmQClientFactory()::sendHeartbeatToAllBrokerWithLock);
        // Its name gives it the queue, whoever else is in the group.
        DefaultMQPushConsumer heir = newPushConsumer(server, group);
        heir.setInstanceName("0" + Names.unique("heir"));
        heir.subscribe(topic, "*");
        Received received = new Received(heir, true);
        heir.start();
        List<String> more = send(producer, topic, 2, 4);
        received.awaitAll(more, SOON.plusSeconds(21)); // 4.x looks for queues that it could not lock every 20 s
    }

    /** A queue that a member suspends waits for that message; the others go on. */
    @Test
    void suspend() throws Exception {
        Server server = Server.shared();
        String topic = Admin.of(server).createTopic(server, Names.unique("suspend"), 2);
        List<Long> times = Collections.synchronizedList(new ArrayList<>());
        member(server, Names.unique("g"), topic, message -> {
            if (text(message).equals("0/3")) {
                times.add(System.nanoTime());
                // All odd orders are in the other queue, which does not wait for this one.
                return times.size() > 2 && taken().contains("1/7");
            }
            return true;
        });
        List<String> sent = send(producer(server), topic, 0, 8);
        awaitTaken(sent, 10);
        assertEquals(sent.size(), taken().size());
        assertInOrder(taken());
        long seconds = times.size() - 1;
        assertTrue(times.get(times.size() - 1) - times.get(0) >= seconds * 1_000_000_000L, "each time a moment of 1 s passes");
        // All even orders share the queue of order 0: none of them overtakes the step that was refused.
        List<String> others = taken();
        assertTrue(others.indexOf("0/3") < others.indexOf("2/3"), others.toString());
    }

    /** A member dies without a word: the other one takes its queues at once and goes on in order. */
    @Test
    void crash() throws Exception {
        Server server = Server.shared();
        String topic = Admin.of(server).createTopic(server, Names.unique("crash"), 4);
        String group = Names.unique("g");
        Peer dies = closing(Peer.start(Map.of(), "consume-orderly", server.namesrv(), group, topic));
        dies.awaitLine("started");
        DefaultMQProducer producer = producer(server);
        List<String> sent = send(producer, topic, 0, 5);
        Until.holds("the peer consumes", SOON.plusSeconds(20), () -> dies.got().containsAll(sent));
        Received other = new Received(member(server, group, topic, message -> true));
        // 4.x looks for queues that it could not lock every 20 s.
        Until.holds("the queues are shared", SOON.plusSeconds(30), () -> other.queues(topic).size() == 2);
        List<String> later = send(producer, topic, 5, 10);
        dies.kill9();
        later.addAll(send(producer, topic, 10, 15));
        List<String> all = new ArrayList<>(sent);
        all.addAll(later);
        Set<String> missing = new TreeSet<>(all);
        try {
            Until.holds("all steps are taken", SOON, () -> {
                missing.removeAll(dies.got());
                missing.removeAll(taken());
                return missing.isEmpty();
            });
        } catch (AssertionError late) {
            throw new AssertionError(late.getMessage() + "; missing " + missing + ", holding " + other.queues(topic), late);
        }
        // What the peer had is seen again where its offsets were not committed; the rest follows in order.
        Map<String, Integer> next = new HashMap<>();
        for (String body : taken()) {
            String[] parts = body.split("/");
            int step = Integer.parseInt(parts[1]);
            Integer before = next.put(parts[0], step);
            assertTrue(before == null || step == before + 1, body + " after " + before + " in " + taken());
        }
    }

    /** The server is stopped, and then killed, and started again while members consume: they go on in order, and nothing is missing. */
    @Test
    void restart() throws Exception {
        Server server = closing(Server.own());
        String topic = Admin.of(server).createTopic(server, Names.unique("restart"), 4);
        String group = Names.unique("g");
        member(server, group, topic, message -> true);
        member(server, group, topic, message -> true);
        DefaultMQProducer producer = producer(server);
        List<String> sent = send(producer, topic, 0, 5);
        awaitTaken(sent, 30);
        server.stop();
        sent.addAll(afterStart(server, producer, topic, 5));
        server.kill9();
        sent.addAll(afterStart(server, producer, topic, 15));
        List<String> steps = taken();
        steps.removeIf("99/0"::equals);
        // A client believes for half a minute in the lock that the former server gave it, while another one, heard sooner by
        // the new server, may have it: what was consumed and not committed then comes again, to either.
        assertNoneEarly(steps);
    }

    private List<String> afterStart(Server server, DefaultMQProducer producer, String topic, int from) throws Exception {
        server.startAgain();
        Until.holds("a send is acknowledged again", SOON, () -> producer.send(message(topic, "99/0")) != null);
        List<String> sent = send(producer, topic, from, from + 10);
        awaitTaken(sent, 30); // a 4.x client's heartbeat comes every 30 s
        return sent;
    }
}
