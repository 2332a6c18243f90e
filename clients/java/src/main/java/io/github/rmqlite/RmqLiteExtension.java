package io.github.rmqlite;

import java.util.HashMap;
import java.util.Map;
import java.util.function.Supplier;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ExtensionContext.Store.CloseableResource;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;
import org.opentest4j.TestAbortedException;

/**
 * The extension behind {@link RmqLiteTest}, also for {@code @RegisterExtension} with a server that the test chooses.
 *
 * <p>It resets the server before each test and sets system properties. If JUnit runs tests in parallel, a class that registers
 * it needs {@code @ResourceLock(Resources.SYSTEM_PROPERTIES)}, which {@link RmqLiteTest} includes.
 */
public final class RmqLiteExtension
    implements BeforeAllCallback, BeforeEachCallback, AfterTestExecutionCallback, AfterEachCallback, ParameterResolver {
    private final Supplier<RmqLite> server;

    /** With the server that {@link RmqLiteTest} asks for, or the shared one. */
    public RmqLiteExtension() {
        this(null);
    }

    /** With a server such as {@code () -> RmqLite.start("--slave")} or {@code RmqLite::current}, closed after the class. */
    public RmqLiteExtension(Supplier<RmqLite> server) {
        this.server = server;
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        serverOf(context);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        serverOf(context).reset();
    }

    /** Reports a failure before {@code @AfterEach} methods shut the test's clients down. */
    @Override
    public void afterTestExecution(ExtensionContext context) {
        reportIfFailed(context);
    }

    /** Reports a failure in a {@code @BeforeEach} or {@code @AfterEach} method. */
    @Override
    public void afterEach(ExtensionContext context) {
        reportIfFailed(context);
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == RmqLite.class;
    }

    @Override
    public RmqLite resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return serverOf(context);
    }

    private void reportIfFailed(ExtensionContext context) {
        if (!context.getExecutionException().filter(cause -> !(cause instanceof TestAbortedException)).isPresent()) {
            return;
        }
        ExtensionContext.Store store = context.getStore(Namespace.create(RmqLiteExtension.class));
        if (store.get("reported") != null) {
            return;
        }
        store.put("reported", true);
        String method = context.getRequiredTestMethod().getName();
        // The display name tells the runs of a parameterized or repeated test apart.
        String run = context.getDisplayName().startsWith(method + "(") ? "" : " " + context.getDisplayName();
        serverOf(context).reportFailure(context.getRequiredTestClass().getName() + "." + method + run);
    }

    /** The server of this context or of one around it; JUnit closes what is kept here together with the context. */
    @SuppressWarnings("deprecation") // JUnit 5 lacks computeIfAbsent.
    private RmqLite serverOf(ExtensionContext context) {
        ExtensionContext.Store store = context.getStore(Namespace.create(RmqLiteExtension.class));
        Class<?> testClass = context.getRequiredTestClass();
        RmqLiteTest annotation = AnnotationSupport.findAnnotation(testClass, RmqLiteTest.class).orElse(null);
        if (ClassServer.isRequestedBy(annotation)) {
            // Keyed by the class, because a lookup also finds the entries of enclosing classes.
            return store.getOrComputeIfAbsent(testClass, key -> {
                ClassServer own = ClassServer.acquire(testClass, annotation);
                return new Use(own.server, own::release);
            }, Use.class).server;
        }
        for (ExtensionContext outer = context; outer != null; outer = outer.getParent().orElse(null)) {
            Use enclosing = outer.getTestClass().map(type -> store.get(type, Use.class)).orElse(null);
            if (enclosing != null) {
                return enclosing.server;
            }
        }
        return store.getOrComputeIfAbsent(Use.class, key -> begin(testClass), Use.class).server;
    }

    private Use begin(Class<?> testClass) {
        if (server == null) {
            return new Use(RmqLite.shared(), () -> {});
        }
        RmqLite supplied = server.get();
        RegisteredServers.add(testClass, supplied);
        return new Use(supplied, () -> {
            RegisteredServers.remove(testClass, supplied);
            supplied.close();
        });
    }

    /** A server in use: its address is in the system properties that RocketMQ's clients and Spring read. */
    @SuppressWarnings("deprecation") // Before 5.13, JUnit closes only a CloseableResource.
    private static final class Use implements CloseableResource, AutoCloseable {
        final RmqLite server;
        private final Runnable release;
        private final Map<String, String> before = new HashMap<>();

        Use(RmqLite server, Runnable release) {
            this.server = server;
            this.release = release;
            Map<String, String> properties = SpringProperties.of(server);
            if (server.nameServer() != null) {
                properties.put("rocketmq.namesrv.addr", server.nameServer());
            }
            properties.forEach((name, value) -> before.put(name, System.setProperty(name, value)));
        }

        @Override
        public void close() {
            before.forEach((name, value) -> {
                if (value == null) {
                    System.clearProperty(name);
                } else {
                    System.setProperty(name, value);
                }
            });
            release.run();
        }
    }
}
