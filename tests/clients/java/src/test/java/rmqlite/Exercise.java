package rmqlite;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;

/** A running {@code rmq-lite demo exercise}, and the dialogue with it. */
final class Exercise implements AutoCloseable {
    static final Duration LIMIT = Duration.ofSeconds(60);

    final String namesrv;
    final String grpc;
    private final Process exercise;
    private final BufferedReader told;

    Exercise(Path home, int number) throws Exception {
        exercise = Program.start(home, "rmq-lite", "demo", "exercise", "" + number, "--lang", say("en", "zh"));
        told = new BufferedReader(new InputStreamReader(exercise.getInputStream(), UTF_8));
        String addresses = "";
        for (String text = paragraph(); !text.startsWith(say("keys", "按键")); text = paragraph()) {
            addresses = text;
        }
        namesrv = addresses.replaceAll(".*NAMESRV_ADDR=(\\S+).*", "$1");
        grpc = addresses.replaceAll(".*ROCKETMQ_ENDPOINTS=(\\S+).*", "$1");
    }

    static String say(String english, String chinese) {
        return Oracle.client4() ? chinese : english;
    }

    boolean isOpen() throws Exception {
        return type("").startsWith(say("not yet", "未完成"));
    }

    void awaitFault(String fault) {
        Until.holds("the check says: " + fault, LIMIT, () -> checkSays(fault));
    }

    void awaitSolved() throws Exception {
        Until.holds("it is solved", LIMIT, () -> !isOpen());
        assertEquals(0, exercise.waitFor());
    }

    void reset() throws Exception {
        type("r");
    }

    @Override
    public void close() throws InterruptedException {
        exercise.destroy();
        exercise.waitFor();
    }

    /** Throws what the check says instead, so that a wait in vain shows it. */
    private boolean checkSays(String text) throws Exception {
        String verdict = type("");
        if (!verdict.replace(" ", "").contains(text.replace(" ", ""))) {
            throw new IllegalStateException(verdict);
        }
        return true;
    }

    private String type(String line) throws Exception {
        exercise.getOutputStream().write((line + "\n").getBytes(UTF_8));
        exercise.getOutputStream().flush();
        return paragraph();
    }

    private String paragraph() throws Exception {
        StringBuilder text = new StringBuilder();
        for (String line = told.readLine(); !"".equals(line); line = told.readLine()) {
            assertNotNull(line, "the exercise has ended: " + text);
            text.append(line);
        }
        return text.toString().trim();
    }
}
