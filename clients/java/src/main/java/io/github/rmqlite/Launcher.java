package io.github.rmqlite;

import com.google.gson.JsonParseException;
import java.io.File;
import java.io.IOException;
import java.io.Reader;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Scanner;

/** Runs the executable until it is closed or this JVM ends. */
final class Launcher implements AutoCloseable {
    /** By which clients find the server. */
    final Map<String, String> env;
    private final Process process;

    Launcher(Security security, String... flags) {
        String executable = Executable.find();
        boolean isNamed = executable.equals(System.getenv("RMQ_LITE_BIN"));
        String label = isNamed ? executable + " (from RMQ_LITE_BIN)" : executable;
        List<String> command = new ArrayList<>(Arrays.asList(executable, "start"));
        command.addAll(defaultFlags(flags));
        command.addAll(Arrays.asList(flags));
        ProcessBuilder builder = new ProcessBuilder(command).redirectErrorStream(true);
        // Not a flag, so that --log can be one of the caller's.
        builder.environment().putIfAbsent("RMQ_LITE_LOG", "error");
        Map<String, String> variables = security.serverVariables(flags);
        builder.environment().putAll(variables);
        try {
            process = builder.start();
        } catch (IOException cause) {
            if (isNamed) {
                Throwable system = cause.getCause() != null ? cause.getCause() : cause;
                String reason = new File(executable).isDirectory() ? "it is a directory" : system.getMessage();
                throw new IllegalStateException("cannot run " + label + ": " + reason
                    + "; set the variable to the rmq-lite executable, or unset it", cause);
            }
            throw new IllegalStateException("cannot run " + executable + ": add rmq-lite to your PATH, or set"
                + " RMQ_LITE_BIN to the executable", cause);
        }
        env = Security.clientVariables(ready(new Scanner(process.getInputStream(), "UTF-8"), label), variables);
    }

    /** Returns the library's flags, except those that the server would reject beside the caller's. */
    private static List<String> defaultFlags(String[] flags) {
        // The system closes standard input however a JVM ends: build tools and IDEs kill theirs, and then no shutdown hook runs.
        List<String> defaults = new ArrayList<>(Arrays.asList("--ephemeral", "--free-ports", "--json", "--until-stdin-closes"));
        for (String flag : flags) {
            String name = flag.split("=", 2)[0];
            defaults.remove(name.equals("--data-dir") ? "--ephemeral" : name);
        }
        return defaults;
    }

    /** Waits for the line of JSON that tells where the server listens. What it prints later goes to standard error. */
    private Map<String, String> ready(Scanner output, String label) {
        List<String> before = new ArrayList<>();
        while (output.hasNextLine()) {
            String line = output.nextLine();
            if (line.startsWith("{")) {
                Map<String, String> variables = parseEnv(line);
                if (variables == null) {
                    // Another program need not stop when its standard input closes.
                    process.destroyForcibly();
                    close();
                    throw new IllegalStateException(label + " printed '" + line
                        + "' instead of the server's addresses; check that it is rmq-lite");
                }
                Thread later = new Thread(() -> {
                    while (output.hasNextLine()) {
                        System.err.println(output.nextLine());
                    }
                }, "output of rmq-lite");
                later.setDaemon(true);
                later.start();
                return variables;
            }
            before.add(line);
        }
        close();
        throw new IllegalStateException("rmq-lite did not start: " + label + " exited"
            + (before.isEmpty() ? " without output" : " after printing: " + String.join("\n", before)));
    }

    /** Returns the variables in the line that a server prints when it is ready, or null for any other text. */
    private static Map<String, String> parseEnv(String line) {
        try {
            return Api.GSON.fromJson(line, Ready.class).envWithSecret();
        } catch (JsonParseException notReady) {
            return null;
        }
    }

    @Override
    public void close() {
        try {
            process.getOutputStream().close();
            process.waitFor();
        } catch (IOException cause) {
            throw new UncheckedIOException(cause);
        } catch (InterruptedException cause) {
            Thread.currentThread().interrupt();
        }
    }

    private static final class Ready {
        Map<String, String> env;
        String dataDir;

        /** Only the server file has the first user's secret. */
        Map<String, String> envWithSecret() {
            if (env == null || !env.containsKey("ROCKETMQ_ACCESS_KEY")) {
                return env;
            }
            try (Reader file = Files.newBufferedReader(Paths.get(dataDir, "server.json"))) {
                return Api.GSON.fromJson(file, Ready.class).env;
            } catch (IOException elsewhere) {
                return env;
            }
        }
    }
}
