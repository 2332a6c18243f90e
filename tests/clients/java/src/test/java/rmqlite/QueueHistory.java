package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * What clients sent to one queue and received from it, checked against what it holds at the end, as in a Jepsen queue test.
 * Every send has a body of its own. One that was not acknowledged may be stored or not.
 */
final class QueueHistory {
    /** One attempt to send. */
    static final class Send {
        /** The highest offset that was acknowledged to anybody when it began. */
        private long after;
        /** The offset that was acknowledged, if any. */
        private Long offset;
    }

    /** Offsets and bodies that one consumer was given, in the order of their arrival. */
    static final class Deliveries {
        private final List<Map.Entry<Integer, String>> all = new ArrayList<>();
        private final BitSet offsets = new BitSet();

        synchronized void add(MessageExt message) {
            all.add(Map.entry((int) message.getQueueOffset(), Received.text(message)));
            offsets.set((int) message.getQueueOffset());
        }

        private synchronized List<Map.Entry<Integer, String>> onceItHas(long last) {
            if (offsets.nextClearBit(0) <= last) {
                throw new IllegalStateException("offset " + offsets.nextClearBit(0) + " has not come; the last is " + last);
            }
            return new ArrayList<>(all);
        }
    }

    final Deliveries orderly = new Deliveries();
    final Deliveries concurrent = new Deliveries();
    /** Of a consumer that ends with the senders, and need not have everything. */
    final Deliveries pulled = new Deliveries();
    private final String name;
    private final Map<String, Send> sends = new HashMap<>();
    private long highest = -1;

    QueueHistory(String name) {
        this.name = name;
    }

    synchronized Send begin(String body) {
        Send send = new Send();
        send.after = highest;
        sends.put(body, send);
        return send;
    }

    synchronized void acknowledge(Send send, long offset) {
        send.offset = offset;
        highest = Math.max(highest, offset);
    }

    synchronized long acknowledged() {
        return sends.values().stream().filter(send -> send.offset != null).count();
    }

    /** Waits until both push consumers have all that was acknowledged, then reads the queue and checks; returns its length. */
    synchronized int check(Supplier<List<String>> read) {
        var inOrder = Until.gives("the orderly consumer has all of " + name, RaftGroup.BOUND, () -> orderly.onceItHas(highest));
        var inAnyOrder = Until.gives("the concurrent consumer has all of " + name, RaftGroup.BOUND, () -> concurrent.onceItHas(highest));
        inAnyOrder.addAll(pulled.onceItHas(-1));
        List<String> stored = read.get();

        Set<String> seen = new HashSet<>();
        for (int offset = 0; offset < stored.size(); offset++) {
            String body = stored.get(offset);
            String what = body + " at " + offset + " of " + name;
            assertTrue(sends.containsKey(body), what + " was never sent");
            assertTrue(seen.add(body), what + " is stored twice");
            assertTrue(offset > sends.get(body).after, what + " is in front of a message that was acknowledged before it was sent");
        }
        sends.forEach((body, send) -> {
            if (send.offset != null) {
                assertStored(stored, send.offset.intValue(), body, "acknowledged");
            }
        });
        inAnyOrder.forEach(came -> assertStored(stored, came.getKey(), came.getValue(), "received"));
        int previous = -1;
        for (var came : inOrder) {
            assertStored(stored, came.getKey(), came.getValue(), "received");
            // It goes back to its committed offset when it has lost its lock, but never leaves a message out.
            assertTrue(came.getKey() <= previous + 1, "the orderly consumer went from " + previous + " to " + came.getKey() + " of " + name);
            previous = Math.max(previous, came.getKey());
        }
        return stored.size();
    }

    private void assertStored(List<String> stored, int offset, String body, String how) {
        assertEquals(body, offset < stored.size() ? stored.get(offset) : null, () -> "what was " + how + " at " + offset + " of " + name);
    }
}
