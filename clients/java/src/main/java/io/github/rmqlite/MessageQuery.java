package io.github.rmqlite;

import com.google.gson.JsonObject;
import java.time.Duration;

/**
 * Selects messages of a topic, and states what must hold of them. Begins with {@link RmqLite#topic}.
 *
 * <p>Each method returns a copy. Repeating a method replaces its earlier value: {@code unique("key").unique("body")} checks
 * only bodies. A query also has only one state and group, so {@code consumedBy("a").deadIn("b")} checks only group b. To check
 * both, use two queries. Only {@link #property} adds up, for different names.
 *
 * <p>Null means no condition: {@code key(null)} selects every key, and {@code consumedBy(null)} any group.
 */
public final class MessageQuery extends Fields<MessageQuery> {
    MessageQuery(JsonObject json) {
        super(json, MessageQuery::new);
    }

    /** Only those with this tag. */
    public MessageQuery tag(String tag) { return withCondition("tag", tag); }
    /** Only those with this key, or this id. */
    public MessageQuery key(String key) { return withCondition("key", key); }
    /** Only those with this property. */
    public MessageQuery property(String name, String value) { return withCondition("property", name, value); }
    /** Only those with this text in their body. */
    public MessageQuery bodyContains(String text) { return withCondition("body_contains", text); }

    // For await: what must have become of them.

    /** Given to a consumer of the group. */
    public MessageQuery deliveredTo(String group) { return with("state", "delivered").withCondition("group", group); }
    /** Consumed by the group, successfully. */
    public MessageQuery consumedBy(String group) { return with("state", "consumed").withCondition("group", group); }
    /** Failed with the group, which gets them again. */
    public MessageQuery retriedBy(String group) { return with("state", "retried").withCondition("group", group); }
    /** Given up: among the dead letters of the group. */
    public MessageQuery deadIn(String group) { return with("state", "dead").withCondition("group", group); }
    /** Sent in a transaction that was rolled back. */
    public MessageQuery rolledBack() { return with("state", "rolled_back"); }
    /** In this state now: {@code pending}, {@code in_flight}, {@code retrying}, {@code filtered}, {@code skipped} and so on. */
    public MessageQuery stateIn(String group, String state) {
        return withCondition("state", state).withCondition("group", group);
    }

    /** How long to wait, instead of five seconds or the time of {@link RmqLite#within}. */
    public MessageQuery timeout(Duration time) { return with("timeout", time); }

    /** So many: for await at least, for expect exactly. */
    public MessageQuery count(int count) { return with("count", count); }

    // For expect: what must hold of them together.

    /** At least so many. */
    public MessageQuery min(int count) { return with("min", count); }
    /** At most so many. */
    public MessageQuery max(int count) { return with("max", count); }
    /** Not a single one. */
    public MessageQuery none() { return with("none", true); }
    /** Those with the same {@code key}, {@code sharding_key} or {@code property:<name>} are in one queue, in the order sent. */
    public MessageQuery orderedBy(String by) { return withCondition("order", "by", by); }
    /** The same, in the order of the number in this property. */
    public MessageQuery orderedBy(String by, String property) {
        return orderedBy(by).with("order", "ascending_by", "property:" + checked("order property", property));
    }
    /** No two have the same {@code key} or {@code body}. */
    public MessageQuery unique(String by) { return withCondition("unique", by); }
    /** For how long no further one may come, 200 ms unless told. */
    public MessageQuery settle(Duration time) { return with("settle", time); }
}
