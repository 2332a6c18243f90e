package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.TimeZone;
import org.junit.jupiter.api.Assumptions;

/** The executable as a command, under one of its names and in a home directory of its own. */
final class Program {
    private Program() {
    }

    static Process start(Path home, String name, String... words) throws Exception {
        String executable = System.getenv("RMQ_LITE_BIN");
        Assumptions.assumeTrue(executable != null && !Server.shared().isApache(), "needs the commands of rmq-lite: set RMQ_LITE_BIN");
        Path link = home.resolve(name);
        if (!Files.exists(link)) {
            Files.createSymbolicLink(link, Path.of(executable));
        }
        List<String> command = new ArrayList<>(List.of(link.toString()));
        command.addAll(List.of(words));
        ProcessBuilder builder = new ProcessBuilder(command).directory(home.toFile()).redirectErrorStream(true);
        builder.environment().clear();
        builder.environment().put("HOME", home.toString());
        builder.environment().put("TZ", TimeZone.getDefault().getID());
        return builder.start();
    }

    /** What a command prints that succeeds. */
    static String says(Path home, String name, String... words) throws Exception {
        Process process = start(home, name, words);
        String said = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        assertEquals(0, process.waitFor(), List.of(words) + ": " + said);
        return said;
    }
}
