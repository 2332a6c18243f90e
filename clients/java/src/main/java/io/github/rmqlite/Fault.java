package io.github.rmqlite;

import com.google.gson.JsonObject;

/**
 * A rule by which requests fail, with the words of the HTTP interface; it refuses what it does not know, and names what is
 * near. Begins with {@link RmqLite#fault}. Each method returns a copy, and repeating a name replaces its earlier value.
 */
public final class Fault extends Fields<Fault> {
    Fault(JsonObject json) {
        super(json, Fault::new);
    }

    /** Only where this holds: {@code request}, {@code topic}, {@code group}, {@code client_id} or {@code queue_id}. */
    public Fault at(String what, Object value) { return withCondition("at", what, value); }
    /** Only then: {@code nth}, {@code every}, {@code times} or {@code probability} (with {@code seed}). */
    public Fault when(String what, Object value) { return withCondition("when", what, value); }
    /** What happens, such as {@code code} with {@code "SYSTEM_BUSY"}, or {@code delay} with a {@code Duration}. */
    public Fault then(String what, Object value) { return with("then", what, value); }

    /** Its name. */
    public String name() { return json.get("name").getAsString(); }
    /** How often it has struck, as far as the server has told. */
    public int hits() { return json.has("hits") ? json.get("hits").getAsInt() : 0; }
}
