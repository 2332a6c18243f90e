package io.github.rmqlite;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonObject;
import java.util.function.Function;

/** What a test says about a thing, with the fields of the HTTP interface. Each method returns a copy that says more. */
abstract class Fields<T> {
    final JsonObject json;
    private final Function<JsonObject, T> copy;

    Fields(JsonObject json, Function<JsonObject, T> copy) {
        this.json = json;
        this.copy = copy;
    }

    final T with(String name, Object value) {
        JsonObject more = json.deepCopy();
        more.add(name, Api.GSON.toJsonTree(value));
        return copy.apply(more);
    }

    /** Sets a field of an object that is a field itself. */
    final T with(String object, String name, Object value) {
        JsonObject more = json.has(object) ? json.getAsJsonObject(object).deepCopy() : new JsonObject();
        more.add(name, Api.GSON.toJsonTree(value));
        return with(object, more);
    }

    /** Sets a field that selects or checks something. */
    final T withCondition(String name, String value) {
        return with(name, checked(name, value));
    }

    /** Sets a condition in an object that is a field itself. */
    final T withCondition(String object, String name, Object value) {
        return with(object, checked(object + " name", name), checked(object + " " + name, value));
    }

    /** Rejects text that UTF-8 encoding would change. */
    static <V> V checked(String name, V value) {
        if (value instanceof String && !UTF_8.newEncoder().canEncode((String) value)) {
            throw new IllegalArgumentException("the condition \"" + name + "\" has an unpaired surrogate, which UTF-8 cannot encode");
        }
        return value;
    }

    /** Returns the same as JSON. */
    @Override
    public final String toString() {
        return json.toString();
    }
}
