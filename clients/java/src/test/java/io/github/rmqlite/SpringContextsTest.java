package io.github.rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.ClassOrderer;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestClassOrder;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.ContextHierarchy;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.test.context.TestContextManager;
import org.springframework.test.context.TestExecutionListeners;
import org.springframework.test.context.junit.jupiter.SpringExtension;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import org.springframework.test.context.support.DependencyInjectionTestExecutionListener;

/** Only the contexts of running classes are open on the shared server. Each class inherits the cache of the one before. */
@TestClassOrder(ClassOrderer.OrderAnnotation.class)
class SpringContextsTest {
    private static final List<Listener> OPEN = new CopyOnWriteArrayList<>();
    private static Listener remembered;

    /** Stands in for a message listener, which consumes until its context closes. */
    abstract static class Listener implements DisposableBean {
        final String openBefore = open();

        Listener() {
            OPEN.add(this);
        }

        @Override
        public void destroy() {
            OPEN.remove(this);
        }
    }

    static class A extends Listener {}

    static class B extends Listener {}

    static class C extends Listener {}

    static class Unrelated {}

    private static String open() {
        return String.join(" ", OPEN.stream().map(listener -> listener.getClass().getSimpleName()).toArray(String[]::new));
    }

    @Nested
    @Order(1)
    @RmqLiteTest
    @SpringJUnitConfig(A.class)
    class First {
        @Test
        void createsAContext(@Autowired A listener) {
            remembered = listener;
        }
    }

    @Nested
    @Order(2)
    @SpringJUnitConfig(Unrelated.class)
    class WithoutServer {
        @Test
        void closesNothing() {
            assertEquals("A", open());
        }
    }

    @Nested
    @Order(3)
    @RmqLiteTest(ownServer = true)
    @SpringJUnitConfig(Unrelated.class)
    class OwnServer {
        @Test
        void closesNothing() {
            assertEquals("A", open());
        }
    }

    @Nested
    @Order(4)
    @RmqLiteTest
    @SpringJUnitConfig(A.class)
    class SameConfiguration {
        @Test
        void sharesTheContext(@Autowired A listener) {
            assertSame(remembered, listener);
        }
    }

    @Nested
    @Order(5)
    @RmqLiteTest
    @SpringJUnitConfig(B.class)
    @TestInstance(TestInstance.Lifecycle.PER_CLASS)
    class OtherConfiguration {
        private final B listener;

        OtherConfiguration(@Autowired B listener) {
            this.listener = listener;
        }

        @Test
        void startsAfterTheEarlierContextHasClosed() {
            assertEquals("", listener.openBefore);
        }
    }

    @Nested
    @Order(6)
    @RmqLiteTest
    @SpringJUnitConfig(B.class)
    @TestClassOrder(ClassOrderer.OrderAnnotation.class)
    class Enclosing {
        @Nested
        @Order(1)
        @ContextConfiguration(classes = C.class, inheritLocations = false)
        class OtherConfigurationInside {
            @RepeatedTest(2)
            void keepsTheEnclosingContext() {
                assertEquals("B C", open());
            }
        }

        @Nested
        @Order(2)
        class SameConfigurationInside {
            @Test
            void closesTheContextOfItsSibling() {
                assertEquals("B", open());
            }
        }
    }

    @Nested
    @Order(7)
    @RmqLiteTest
    @ExtendWith(SpringExtension.class)
    @ContextHierarchy({@ContextConfiguration(classes = A.class), @ContextConfiguration(classes = B.class),
        @ContextConfiguration(classes = C.class)})
    class Hierarchy {
        @Test
        void keepsAllItsLevels(@Autowired A parent) {
            assertEquals("A B C", open());
            remembered = parent;
        }
    }

    @Nested
    @Order(8)
    @RmqLiteTest
    @ExtendWith(SpringExtension.class)
    @ContextHierarchy({@ContextConfiguration(classes = A.class), @ContextConfiguration(classes = C.class)})
    class OtherHierarchy {
        @Test
        void keepsOnlyTheCommonParent(@Autowired A parent) {
            assertEquals("A C", open());
            assertSame(remembered, parent);
        }
    }

    abstract static class OneLine {
        @DynamicPropertySource
        static void server(DynamicPropertyRegistry registry) {
            RmqLite.springProperties(registry::add);
        }
    }

    @Nested
    @Order(9)
    @SpringJUnitConfig(B.class)
    class WithoutAnnotation extends OneLine {
        @Test
        void startsAfterTheEarlierContextHasClosed(@Autowired B listener) {
            assertEquals("", listener.openBefore);
        }
    }

    /** Reuses the context of {@link WithoutAnnotation}. */
    @ContextConfiguration(classes = B.class)
    static class Slow extends OneLine {}

    @ContextConfiguration(classes = C.class)
    static class Fast extends OneLine {}

    @ContextConfiguration(classes = A.class)
    @TestExecutionListeners(DependencyInjectionTestExecutionListener.class)
    static class CustomListeners extends OneLine {}

    /** Interleaves classes as a parallel run does. */
    @Nested
    @Order(10)
    class Parallel {
        @Test
        void contextsOfRunningClassesStayOpen() throws Exception {
            TestContextManager slow = start(new Slow());
            TestContextManager custom = start(new CustomListeners());
            start(new Fast()).afterTestClass();
            assertEquals("B A C", open());

            slow.prepareTestInstance(new Slow());
            assertEquals("B A", open());
            slow.afterTestClass();
            custom.getTestContext().markApplicationContextDirty(null);
        }

        private TestContextManager start(Object instance) throws Exception {
            TestContextManager manager = new TestContextManager(instance.getClass());
            manager.beforeTestClass();
            manager.prepareTestInstance(instance);
            return manager;
        }
    }
}
