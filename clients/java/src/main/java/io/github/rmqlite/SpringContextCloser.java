package io.github.rmqlite;

import org.springframework.test.annotation.DirtiesContext.HierarchyMode;
import org.springframework.test.context.TestContext;
import org.springframework.test.context.support.AbstractTestExecutionListener;

/**
 * Closes the context of a class with its own server: no other class can reuse it, and it keeps the server running.
 * Also reports the running classes to {@link SpringContexts}.
 */
final class SpringContextCloser extends AbstractTestExecutionListener {
    /** Spring calls {@code afterTestClass} in reverse order, so other listeners still find the context open. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void beforeTestClass(TestContext context) {
        SpringContexts.use(context);
    }

    /** Discards a cached context that was created for another registered server. */
    @Override
    public void prepareTestInstance(TestContext context) {
        // With the PER_CLASS lifecycle, this precedes beforeTestClass.
        SpringContexts.use(context);
        if (context.hasApplicationContext() && SpringCustomizerFactory.isStale(context.getApplicationContext(), context.getTestClass())) {
            context.markApplicationContextDirty(HierarchyMode.EXHAUSTIVE);
        }
    }

    @Override
    public void afterTestClass(TestContext context) {
        SpringContexts.finished(context.getTestClass());
        if (ClassServer.isRequestedBy(SpringCustomizerFactory.annotationOf(context.getTestClass()))) {
            context.markApplicationContextDirty(HierarchyMode.EXHAUSTIVE);
        }
    }
}
