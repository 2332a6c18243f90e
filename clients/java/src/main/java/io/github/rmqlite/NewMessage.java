package io.github.rmqlite;

import com.google.gson.JsonObject;
import java.time.Duration;
import java.time.Instant;

/**
 * A message to send. Begins with {@link RmqLite#message}. Each method returns a copy, and repeating a method replaces its
 * earlier value. Only {@link #property} adds up, for different names.
 */
public final class NewMessage extends Fields<NewMessage> {
    NewMessage(JsonObject json) {
        super(json, NewMessage::new);
    }

    /** With this tag. */
    public NewMessage tag(String tag) { return with("tag", tag); }
    /** With these keys, instead of earlier ones. Pass several in one call: {@code key("1", "2")}. */
    public NewMessage key(String... keys) { return with("keys", keys); }
    /** With this property, beside others. */
    public NewMessage property(String name, String value) { return with("properties", name, value); }
    /** Delivered after this time, which {@link RmqLite.Clock} can let pass. */
    public NewMessage delay(Duration time) { return with("delay", time); }
    /** Delivered at this time. */
    public NewMessage deliverAt(Instant time) { return with("deliver_at", time); }
    /** In one queue with all others that have this key. */
    public NewMessage shardingKey(String key) { return with("sharding_key", key); }
    /** In this queue. */
    public NewMessage queueId(int queueId) { return with("queue_id", queueId); }
    /** In a transaction that ends at once with {@code commit} or {@code rollback}, or stays {@code pending}. */
    public NewMessage transaction(String end) { return with("transaction", end); }
}
