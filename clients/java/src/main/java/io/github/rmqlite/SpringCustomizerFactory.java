package io.github.rmqlite;

import java.lang.reflect.Modifier;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Objects;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.PropertySource;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;

/** Points the Spring context of a test class at its server. Registered in {@code spring.factories}. */
final class SpringCustomizerFactory implements ContextCustomizerFactory {
    private static final String NAME = "rmq-lite";
    private static final String CREATED_FOR = "rmq-lite.created-for";

    @Override
    public ContextCustomizer createContextCustomizer(Class<?> testClass, List<ContextConfigurationAttributes> attributes) {
        boolean annotated = false;
        for (Class<?> type = testClass; type != null; type = enclosing(type)) {
            RmqLiteTest annotation = annotationOf(type);
            if (ClassServer.isRequestedBy(annotation)) {
                return new Customizer(type);
            }
            annotated |= annotation != null;
        }
        return annotated && registeredServer(testClass) == null ? new Customizer(null) : ExternalAddresses.INSTANCE;
    }

    /** Whether the class uses a registered server, and its cached context was created for another one. */
    static boolean isStale(ApplicationContext context, Class<?> testClass) {
        RmqLite server = registeredServer(testClass);
        PropertySource<?> created = ((ConfigurableEnvironment) context.getEnvironment()).getPropertySources().get(CREATED_FOR);
        return server != null && created != null
            && !(server.nameServer() + " " + server.grpcEndpoint()).equals(created.getProperty(CREATED_FOR));
    }

    private static RmqLite registeredServer(Class<?> testClass) {
        RmqLite server = null;
        for (Class<?> type = testClass; type != null && server == null; type = enclosing(type)) {
            server = RegisteredServers.of(type);
        }
        return server;
    }

    /** Overrides the application's files and the environment, but not the properties that the test itself sets. */
    private static void override(ConfigurableEnvironment environment, MapPropertySource addresses) {
        MutablePropertySources sources = environment.getPropertySources();
        if (sources.contains(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME)) {
            sources.addBefore(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME, addresses);
        } else {
            sources.addFirst(addresses);
        }
    }

    /** Runs in a post-processor, because {@code @PropertySource} and {@code @DynamicPropertySource} may not be loaded earlier. */
    private static void redirectSimpleConsumer(ConfigurableApplicationContext context) {
        context.addBeanFactoryPostProcessor(beans -> {
            ConfigurableEnvironment environment = context.getEnvironment();
            String endpoint = environment.getProperty(SpringProperties.GRPC_ENDPOINT);
            if (endpoint != null && environment.containsProperty(SpringProperties.SIMPLE_CONSUMER)) {
                override(environment, new MapPropertySource(NAME + "-simple-consumer",
                    Collections.singletonMap(SpringProperties.SIMPLE_CONSUMER, endpoint)));
            }
        });
    }

    static RmqLiteTest annotationOf(Class<?> type) {
        return AnnotatedElementUtils.findMergedAnnotation(type, RmqLiteTest.class);
    }

    private static Class<?> enclosing(Class<?> type) {
        boolean nested = type.isMemberClass() && !Modifier.isStatic(type.getModifiers());
        return nested ? ClassServer.runningAs(type.getEnclosingClass()) : null;
    }

    /** For contexts whose addresses, if any, come from a registered extension's system properties or from the test. */
    private enum ExternalAddresses implements ContextCustomizer {
        INSTANCE;

        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
            String addresses = System.getProperty("rocketmq.name-server") + " " + System.getProperty(SpringProperties.GRPC_ENDPOINT);
            context.getEnvironment().getPropertySources()
                .addLast(new MapPropertySource(CREATED_FOR, Collections.singletonMap(CREATED_FOR, addresses)));
            redirectSimpleConsumer(context);
            context.addBeanFactoryPostProcessor(beans -> SpringContexts.loading(context, configuration));
        }
    }

    /** Part of the key of Spring's context cache: classes share a context only if they share a server. */
    private static final class Customizer implements ContextCustomizer {
        /** The class that owns the server, or null for the shared server. */
        private final Class<?> owner;

        Customizer(Class<?> owner) {
            this.owner = owner;
        }

        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
            MapPropertySource addresses = new MapPropertySource(NAME, new HashMap<>(SpringProperties.of(serverFor(context))));
            override(context.getEnvironment(), addresses);
            redirectSimpleConsumer(context);
            context.addBeanFactoryPostProcessor(beans -> SpringContexts.loading(context, configuration));
        }

        private RmqLite serverFor(ConfigurableApplicationContext context) {
            if (owner == null) {
                return RmqLite.shared();
            }
            ClassServer own = ClassServer.acquire(owner, annotationOf(owner));
            // Registered first, so destroyed last: the context's clients shut down while the server still runs.
            ((DefaultSingletonBeanRegistry) context.getBeanFactory()).registerDisposableBean(NAME, own::release);
            return own.server;
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Customizer && owner == ((Customizer) other).owner;
        }

        @Override
        public int hashCode() {
            return Objects.hashCode(owner);
        }
    }
}
