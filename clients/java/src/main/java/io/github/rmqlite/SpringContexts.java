package io.github.rmqlite;

import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.test.annotation.DirtiesContext.HierarchyMode;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContext;
import org.springframework.test.context.cache.DefaultCacheAwareContextLoaderDelegate;

/**
 * Closes a cached Spring context when another context uses its server. Its listeners would otherwise stay in their consumer groups
 * and take the other context's messages. The contexts of running classes, such as enclosing or parallel ones, stay open.
 */
final class SpringContexts {
    private static final Map<ConfigurableApplicationContext, Origin> OPEN = new ConcurrentHashMap<>();
    private static final Map<Class<?>, TestContext> RUNNING = new ConcurrentHashMap<>();

    private SpringContexts() {}

    /** Call before the context creates its beans. Not synchronized: Spring holds its cache's lock, which {@link #use} waits for. */
    static void loading(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
        String endpoint = context.getEnvironment().getProperty(SpringProperties.GRPC_ENDPOINT);
        if (endpoint != null) {
            OPEN.put(context, new Origin(configuration, endpoint));
            closeOthers(context);
        }
    }

    /** Marks the class as running. Synchronized, so that no class starts to use a context that is about to be closed. */
    static synchronized void use(TestContext test) {
        RUNNING.put(test.getTestClass(), test);
        if (test.hasApplicationContext()) {
            closeOthers(test.getApplicationContext());
        }
    }

    static void finished(Class<?> testClass) {
        RUNNING.remove(testClass);
        OPEN.values().stream().filter(origin -> origin.configuration.getTestClass() == testClass)
            .forEach(origin -> origin.classFinished = true);
    }

    private static void closeOthers(ApplicationContext current) {
        OPEN.keySet().removeIf(context -> !context.isActive());
        Origin own = OPEN.get(current);
        if (own == null) {
            return;
        }
        Set<ApplicationContext> inUse = new HashSet<>();
        addWithParents(inUse, current);
        RUNNING.values().stream().filter(TestContext::hasApplicationContext)
            .forEach(test -> addWithParents(inUse, test.getApplicationContext()));
        OPEN.forEach((context, origin) -> {
            if (origin.classFinished && origin.endpoint.equals(own.endpoint) && !inUse.contains(context)) {
                // Unlike a TestContext, the delegate can close any level of a hierarchy. All default delegates share one cache.
                new DefaultCacheAwareContextLoaderDelegate().closeContext(origin.configuration, HierarchyMode.CURRENT_LEVEL);
            }
        });
    }

    private static void addWithParents(Set<ApplicationContext> contexts, ApplicationContext context) {
        for (ApplicationContext level = context; level != null; level = level.getParent()) {
            contexts.add(level);
        }
    }

    /** The configuration and the server that a context was created for. */
    private static final class Origin {
        final MergedContextConfiguration configuration;
        final String endpoint;
        /** Stays false if the class replaces Spring's default test execution listeners, because its end is then unknown. */
        volatile boolean classFinished;

        Origin(MergedContextConfiguration configuration, String endpoint) {
            this.configuration = configuration;
            this.endpoint = endpoint;
        }
    }
}
