package io.github.rmqlite;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.parallel.ResourceLock;
import org.junit.jupiter.api.parallel.Resources;

/**
 * Gives the tests of a class a RocketMQ server that is reset when each begins: empty, or with the seed of
 * {@code rmq-lite run}. RocketMQ's clients and Spring find it by
 * themselves; constructors and methods with a parameter of type {@link RmqLite} get it. Classes with this annotation never
 * run at the same time in one JVM.
 */
@Target(ElementType.TYPE)
@Retention(RetentionPolicy.RUNTIME)
@Inherited
@Documented
@ExtendWith(RmqLiteExtension.class)
@ResourceLock(Resources.SYSTEM_PROPERTIES)
public @interface RmqLiteTest {
    /** Whether the class has a server of its own, instead of the one that all classes share. */
    boolean ownServer() default false;

    /** Further flags of {@code rmq-lite start}, such as {@code --slave}, for a server of its own. */
    String[] flags() default {};

    /**
     * Users as {@code NAME:SECRET}, for a server of its own with access control. The first one is a Super user, unless
     * {@link #acl} defines it; Spring's clients sign as that user.
     */
    String[] users() default {};

    /** The path of an ACL file, for a server of its own with access control. */
    String acl() default "";
}
