import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.lang.reflect.Field;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/** Runs Apache's mqadmin in this JVM. It reads its credentials from {@code conf/tools.yml} below {@code rocketmq.home.dir}. */
final class ApacheMqadmin {
    private static final long LIMIT_NANOS = 60_000_000_000L;

    private ApacheMqadmin() {
    }

    /** Returns what the command prints, errors included. No other thread may print meanwhile. */
    static String run(String... words) throws Exception {
        // A command object keeps its client, and a new process would start with new ones.
        Field commands = MQAdminStartup.class.getDeclaredField("SUB_COMMANDS");
        commands.setAccessible(true);
        ((List<?>) commands.get(null)).clear();
        ByteArrayOutputStream printed = new ByteArrayOutputStream();
        PrintStream out = System.out;
        PrintStream err = System.err;
        System.setOut(new PrintStream(printed, true, StandardCharsets.UTF_8));
        System.setErr(System.out);
        try {
            Thread command = new Thread(new ThreadGroup("mqadmin"), () -> MQAdminStartup.main(words));
            ThreadGroup threads = command.getThreadGroup();
            command.start();
            for (long began = System.nanoTime(); command.isAlive(); command.join(5)) {
                Scene.check(System.nanoTime() - began < LIMIT_NANOS, "mqadmin does not end: " + List.of(words));
                shortenShutdown(command, threads);
            }
        } finally {
            System.setOut(out);
            System.setErr(err);
        }
        return printed.toString(StandardCharsets.UTF_8);
    }

    /** A client that shuts down waits up to three seconds for its idle event thread; an interrupt ends that thread's wait. */
    private static void shortenShutdown(Thread command, ThreadGroup threads) {
        if (Arrays.stream(command.getStackTrace()).anyMatch(frame -> frame.toString().contains("ServiceThread.shutdown"))) {
            Thread[] all = new Thread[threads.activeCount() + 8];
            Arrays.stream(all, 0, threads.enumerate(all)).filter(thread -> thread.getName().startsWith("NettyEventExecutor"))
                .forEach(Thread::interrupt);
        }
    }
}
