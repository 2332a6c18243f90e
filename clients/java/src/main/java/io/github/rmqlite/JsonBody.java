package io.github.rmqlite;

import com.google.gson.FieldNamingPolicy;
import com.google.gson.Gson;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.stream.Collectors;

/** Writes a message body as JSON. Unlike a request, a body keeps its field names and its nulls. */
final class JsonBody {
    private static final Gson GSON = Api.GSON.newBuilder().setFieldNamingPolicy(FieldNamingPolicy.IDENTITY).serializeNulls().create();

    private JsonBody() {}

    static String of(Map<String, ?> body) {
        return GSON.toJson(plain(body));
    }

    /** Copies maps and collections, because Gson writes an anonymous subclass, as of double-brace initialization, as null. */
    private static Object plain(Object value) {
        if (value instanceof Map) {
            Map<Object, Object> copy = new LinkedHashMap<>();
            ((Map<?, ?>) value).forEach((name, member) -> copy.put(name, plain(member)));
            return copy;
        }
        if (value instanceof Collection) {
            return ((Collection<?>) value).stream().map(JsonBody::plain).collect(Collectors.toList());
        }
        if (value != null && (value.getClass().isAnonymousClass() || value.getClass().isLocalClass())
            && GSON.toJsonTree(value).isJsonNull()) {
            throw new IllegalArgumentException("cannot write the anonymous or local class " + value.getClass().getName()
                + " as JSON; use a Map, or a top-level or nested class");
        }
        return value;
    }
}
