package io.github.rmqlite;

import static io.github.rmqlite.RmqLite.message;
import static io.github.rmqlite.RmqLite.topic;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import java.util.Scanner;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;

/** How servers begin, are found, and end. */
class LifecycleTest {
    /** A server ends when it is closed, and each has its own ports. */
    @Test
    void closed() throws IOException {
        try (RmqLite one = RmqLite.start(); RmqLite other = RmqLite.start("--slave", "--set", "brokerName=other")) {
            assertNotEquals(one.nameServer(), other.nameServer());
            assertEquals(one.nameServer(), one.env().get("NAMESRV_ADDR"));
            assertEquals(one.grpcEndpoint(), one.env().get("ROCKETMQ_ENDPOINTS"));
            one.close();
            assertThrows(IOException.class, () -> connect(one.nameServer()).close());
            connect(other.nameServer()).close();
        }
    }

    /** The server ends with its JVM, also when that is killed and runs no shutdown hook. */
    @Test
    void endsWithItsJvm() throws Exception {
        Process jvm = jvm("start", Collections.emptyMap());
        try (Scanner output = new Scanner(jvm.getInputStream(), "UTF-8"); Socket client = connect(output.nextLine())) {
            jvm.destroyForcibly();
            assertEquals(-1, client.getInputStream().read());
        }
    }

    /** Under `rmq-lite run` a test uses that server if it wants to, and starts its own all the same. */
    @Test
    void current() throws Exception {
        try (RmqLite given = RmqLite.start()) {
            assertEquals(given.nameServer(), printed(jvm("current", given.env())));
            assertEquals("from current", given.await(topic("orders")).get(0).body());
            Process jvm = jvm("start", given.env());
            try (Scanner output = new Scanner(jvm.getInputStream(), "UTF-8")) {
                assertNotEquals(given.nameServer(), output.nextLine());
            } finally {
                jvm.destroy();
            }
        }
        String none = printed(jvm("current", Collections.emptyMap()));
        assertTrue(none.contains("run the tests with `rmq-lite run -- COMMAND`"), none);
    }

    @Test
    void unusableExecutableNamesTheVariable(@TempDir Path directory) throws Exception {
        for (Path path : Arrays.asList(directory.resolve("missing"), directory, Files.createFile(directory.resolve("text")))) {
            String text = printed(jvm("start", Collections.singletonMap("RMQ_LITE_BIN", path.toString())));
            assertTrue(text.startsWith("cannot run " + path + " (from RMQ_LITE_BIN): "), text);
        }
    }

    @Test
    @DisabledOnOs(OS.WINDOWS)
    void otherProgramIsReported(@TempDir Path directory) throws Exception {
        Path program = directory.resolve("other");
        for (String script : Arrays.asList("echo hello", "echo '{}'; exec tail -f /dev/null", "echo '{'; exec tail -f /dev/null")) {
            assertTrue(Files.write(program, Arrays.asList("#!/bin/sh", script)).toFile().setExecutable(true));
            String text = printed(jvm("start", Collections.singletonMap("RMQ_LITE_BIN", program.toString())));
            assertTrue(text.contains(program + " (from RMQ_LITE_BIN)"), text);
        }
    }

    /** A start that fails does so in the words of the server. */
    @Test
    void wrongFlag() {
        IllegalStateException wrong = assertThrows(IllegalStateException.class, () -> RmqLite.start("--nonsense"));
        assertTrue(wrong.getMessage().contains("--nonsense"), wrong.getMessage());
    }

    @Test
    void callerMayPassAFlagThatTheLibrarySets() {
        for (String flag : Arrays.asList("--ephemeral", "--free-ports", "--json", "--until-stdin-closes")) {
            try (RmqLite rmq = RmqLite.start(flag)) {
                assertEquals(Collections.emptyList(), rmq.doctor());
            }
        }
    }

    @Test
    void headlessServerRunsUntilClosedAndHasNoHttpApi() throws IOException {
        String address;
        try (RmqLite rmq = RmqLite.start("--headless")) {
            address = rmq.nameServer();
            connect(address).close();
            assertTrue(assertThrows(IllegalStateException.class, rmq::doctor).getMessage().contains("without --headless"));
        }
        assertThrows(IOException.class, () -> connect(address).close());
    }

    private static Socket connect(String address) throws IOException {
        int colon = address.lastIndexOf(':');
        return new Socket(address.substring(0, colon), Integer.parseInt(address.substring(colon + 1)));
    }

    private static Process jvm(String what, Map<String, String> env) throws IOException {
        ProcessBuilder builder = new ProcessBuilder(System.getProperty("java.home") + "/bin/java", "-cp",
            System.getProperty("java.class.path"), Program.class.getName(), what);
        builder.environment().remove("RMQ_LITE_WEB");
        builder.environment().putAll(env);
        return builder.redirectError(ProcessBuilder.Redirect.INHERIT).start();
    }

    private static String printed(Process jvm) throws InterruptedException {
        try (Scanner output = new Scanner(jvm.getInputStream(), "UTF-8")) {
            String line = output.nextLine();
            jvm.waitFor();
            return line;
        }
    }

    /** Another JVM: prints the address of its server, or why it has none. */
    static final class Program {
        public static void main(String[] arguments) throws InterruptedException {
            try {
                if (arguments[0].equals("current")) {
                    RmqLite current = RmqLite.current();
                    current.send(message("orders", "from current"));
                    current.close();
                    System.out.println(current.nameServer());
                } else {
                    System.out.println(RmqLite.start().nameServer());
                    // Until it is killed.
                    Thread.currentThread().join();
                }
            } catch (IllegalStateException cause) {
                System.out.println(cause.getMessage());
            }
        }
    }
}
