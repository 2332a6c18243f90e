package io.github.rmqlite;

import java.nio.file.Path;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * The users and the ACL file of a server, from {@link RmqLite#secured}. They reach the server by environment, where other users
 * of the machine cannot read them.
 */
public final class Security {
    private static final String TOKEN = "RMQ_LITE_WEB_TOKEN";

    private final Map<String, String> users = new LinkedHashMap<>();
    private Path acl;

    Security() {}

    /** Adds a user. The first one is a Super user, unless the ACL file defines it. */
    public Security user(String name, String secret) {
        if (name.contains(":") || (name + secret).contains("\n") || (name + secret).contains("\r")) {
            throw new IllegalArgumentException("a user's name cannot contain a colon, and neither it nor the secret a line break");
        }
        users.put(name, secret);
        return this;
    }

    /** Sets the ACL file, as {@code --acl} does. */
    public Security acl(Path file) {
        acl = file;
        return this;
    }

    /** Starts the server, with these further flags of {@code rmq-lite start}. Its methods count as those of a Super user. */
    public RmqLite start(String... flags) {
        if (isEmpty()) {
            throw new IllegalStateException("a secured server needs a user or an ACL file");
        }
        return RmqLite.launch(this, flags);
    }

    boolean isEmpty() {
        return users.isEmpty() && acl == null;
    }

    /** Returns the variables for {@code rmq-lite start}. The token lets the library's own calls pass. */
    Map<String, String> serverVariables(String[] flags) {
        Map<String, String> variables = new TreeMap<>();
        if (!users.isEmpty()) {
            variables.put("RMQ_LITE_USERS", users.keySet().stream().map(this::credentials).collect(Collectors.joining("\n")));
        }
        if (acl != null) {
            variables.put("RMQ_LITE_ACL", acl.toString());
        }
        if (!isEmpty() || Arrays.stream(flags).anyMatch(flag -> flag.matches("(?s)--(user|acl)(=.*)?"))) {
            String token = System.getenv().getOrDefault(TOKEN, "");
            variables.put(TOKEN, token.isEmpty() ? UUID.randomUUID().toString() : token);
        }
        return variables;
    }

    /** Adds the token, which the server does not print, to the variables for clients. */
    static Map<String, String> clientVariables(Map<String, String> printed, Map<String, String> ofServer) {
        Map<String, String> env = new TreeMap<>(printed);
        env.compute(TOKEN, (key, absent) -> ofServer.get(TOKEN));
        return env;
    }

    private String credentials(String name) {
        return name + ":pass:" + users.get(name);
    }
}
