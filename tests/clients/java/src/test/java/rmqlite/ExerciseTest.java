package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rmqlite.Exercise.LIMIT;
import static rmqlite.Exercise.say;

import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.Callable;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Each exercise as a learner does it: the starter program fails for the reason that the exercise is about, and after a reset it
 * passes with the change that the last hint names. In English with the 5.x client, in Chinese with the 4.x client.
 */
class ExerciseTest extends ClientTest {
    @TempDir
    Path home;
    private String namesrv;
    /** What the learner does once the program runs. */
    private Callable<?> byHand = () -> null;

    @Test
    void orderedProducer() throws Exception {
        solve(1, say("are in 4 queues", "分散在 4 个队列"), "send(message)", "send(message, new SelectMessageQueueByHash(), order)");
    }

    @Test
    void orderedConsumer() throws Exception {
        solve(2, say("instead of [create", "应为 [create"), "Concurrently", "Orderly", "CONSUME_SUCCESS", "SUCCESS",
            "RECONSUME_LATER", "SUSPEND_CURRENT_QUEUE_A_MOMENT");
    }

    @Test
    void idempotentConsumer() throws Exception {
        solve(3, say("p2 was booked 2 times", "p2 被记账 2 次"), "getMsgId", "getKeys");
    }

    @Test
    void missingMessage() throws Exception {
        byHand = () -> {
            Until.holds("the group has passed all messages", LIMIT,
                () -> Program.says(home, "rmq-lite", "offset", "show", "shipping", "--topic", "orders", "--json", "-n", namesrv).contains("\"lag\":0"));
            byHand = () -> null;
            return null;
        };
        solve(4, say("has received order-2", "没有消费者收到 order-2"), "\"paid\"", "\"PAID\"");
    }

    @Test
    void poisonMessage() throws Exception {
        byHand = () -> Program.says(home, "rmq-lite", "dlq", "resend", "printers", "-n", namesrv);
        solve(5, say("failed again", "再次消费失败"), "text(message)", "text(message).replace(',', '.')");
    }

    @Test
    void delay() throws Exception {
        solve(6, say("after 120 minutes", "120 分钟后"), "Level(30)", "Level(16)");
    }

    @Test
    void transactionCheck() throws Exception {
        solve(7, say("t2 was committed", "t2 已提交"), "message.getBody().length > 0", "books.contains(message.getKeys())");
    }

    @Test
    void twoServices() throws Exception {
        solve(8, say("has not reported", "没有报告"), "consumer(\"shop\")", "consumer(service)");
    }

    /** The changes are pairs: a text of the starter program, and what takes its place. */
    private void solve(int number, String fault, String... changes) throws Exception {
        Program.says(home, "rmq-lite", "demo", "exercise", "" + number, "--starter", "project");
        try (Exercise exercise = new Exercise(home, number)) {
            namesrv = exercise.namesrv;
            Path source = home.resolve("project/src/main/java/Exercise.java");
            try (AutoCloseable program = run(source)) {
                exercise.awaitFault(fault);
            }
            assertTrue(exercise.isOpen(), "also when the program has ended");

            String mended = Files.readString(source);
            for (int at = 0; at < changes.length; at += 2) {
                mended = mended.replace(changes[at], changes[at + 1]);
            }
            Files.writeString(source, mended);
            exercise.reset();
            closing(run(source));
            exercise.awaitSolved();
        }
    }

    private AutoCloseable run(Path source) throws Exception {
        Path classes = Files.createTempDirectory(home, "classes");
        assertEquals(0, ToolProvider.getSystemJavaCompiler().run(null, null, null, "-proc:none", "-d", classes.toString(),
            source.toString(), source.resolveSibling("Clients.java").toString()));
        ClassLoader loader = new URLClassLoader(new URL[] {classes.toUri().toURL()}, getClass().getClassLoader());
        AutoCloseable program = (AutoCloseable) loader.loadClass("Clients").getConstructor(String.class).newInstance(namesrv);
        byHand.call();
        return program;
    }
}
