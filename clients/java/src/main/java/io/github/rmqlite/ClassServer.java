package io.github.rmqlite;

import java.nio.file.Paths;
import java.util.HashMap;
import java.util.Map;

/**
 * The server of a test class that asks for its own. JUnit and Spring both use it, in an order that depends on
 * the class's lifecycle, so the first user starts it and the last one stops it.
 */
final class ClassServer {
    private static final Map<Class<?>, ClassServer> RUNNING = new HashMap<>();

    final RmqLite server;
    private final Class<?> owner;
    private int users;

    private ClassServer(Class<?> owner, RmqLite server) {
        this.owner = owner;
        this.server = server;
    }

    /** Whether a class with this annotation, which may be null, has a server of its own. */
    static boolean isRequestedBy(RmqLiteTest annotation) {
        return annotation != null && (annotation.ownServer() || annotation.flags().length > 0
            || annotation.users().length > 0 || !annotation.acl().isEmpty());
    }

    /** Returns the class's server. Each call needs one {@link #release}. */
    static ClassServer acquire(Class<?> owner, RmqLiteTest annotation) {
        synchronized (RUNNING) {
            ClassServer running = RUNNING.computeIfAbsent(owner, key -> new ClassServer(owner, start(annotation)));
            running.users++;
            return running;
        }
    }

    private static RmqLite start(RmqLiteTest annotation) {
        Security security = new Security();
        for (String user : annotation.users()) {
            String[] parts = user.split(":", 2);
            if (parts.length != 2) {
                throw new IllegalArgumentException("each of the `users` of @RmqLiteTest must look like NAME:SECRET");
            }
            security.user(parts[0], parts[1]);
        }
        if (!annotation.acl().isEmpty()) {
            security.acl(Paths.get(annotation.acl()));
        }
        return security.isEmpty() ? RmqLite.start(annotation.flags()) : security.start(annotation.flags());
    }

    /** Returns the class that runs the nested tests declared in {@code enclosing}: a subclass, if one has a running server. */
    static Class<?> runningAs(Class<?> enclosing) {
        synchronized (RUNNING) {
            return RUNNING.containsKey(enclosing) ? enclosing
                : RUNNING.keySet().stream().filter(enclosing::isAssignableFrom).findAny().orElse(enclosing);
        }
    }

    void release() {
        synchronized (RUNNING) {
            if (--users == 0) {
                RUNNING.remove(owner);
                server.close();
            }
        }
    }
}
