package io.github.rmqlite;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.FieldNamingPolicy;
import com.google.gson.Gson;
import com.google.gson.JsonObject;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.BiConsumer;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/**
 * A RocketMQ server for tests. What a test asks of it is answered the moment it holds; what does not hold in time is an
 * {@link AssertionError} that says what the server saw instead.
 */
public final class RmqLite implements AutoCloseable {
    private static final List<String> VARIABLES = Arrays.asList("NAMESRV_ADDR", "ROCKETMQ_NAMESRV_ADDR",
        "ROCKETMQ_NAME_SERVER", "SPRING_CLOUD_STREAM_ROCKETMQ_BINDER_NAME_SERVER", "ROCKETMQ_ENDPOINTS",
        "ROCKETMQ_PRODUCER_ENDPOINTS", "ROCKETMQ_PUSH_CONSUMER_ENDPOINTS", "RMQ_LITE_WEB", "RMQ_LITE_BROKER");
    private static final String CA = "RMQ_LITE_TLS_CA";
    /** The variables with the first user of a secured server. */
    private static final String CREDENTIALS = "RMQ_LITE_USER|(ROCKETMQ|SPRING_CLOUD_STREAM_ROCKETMQ)\\w*_(ACCESS|SECRET)_KEY";
    private static RmqLite shared;

    private final Map<String, String> env;
    /** Ends the server; null where another does. */
    private final Runnable stop;
    private final Duration timeout;
    private final String token;
    private final Api api;

    private RmqLite(Map<String, String> env, Runnable stop, Duration timeout) {
        this(env, stop, timeout, env.get("RMQ_LITE_WEB_TOKEN"));
    }

    private RmqLite(Map<String, String> env, Runnable stop, Duration timeout, String token) {
        this.env = new TreeMap<>(env);
        this.env.keySet().removeIf(name -> !VARIABLES.contains(name) && !name.matches(CREDENTIALS) && !name.equals(CA));
        this.stop = stop;
        this.timeout = timeout;
        this.token = token;
        api = new Api(consoleUrl(), authorization(), env.getOrDefault(CA, System.getenv(CA)));
    }

    private String authorization() {
        if (token != null && !token.isEmpty()) {
            return "Bearer " + token;
        }
        return secretKey() == null ? null
            : "Basic " + Base64.getEncoder().encodeToString((accessKey() + ":" + secretKey()).getBytes(UTF_8));
    }

    /**
     * Starts an empty server on free ports, with these further flags of {@code rmq-lite start}. Without flags, under
     * {@code rmq-lite run} with {@code --seed}, {@code --fault}, {@code --keep-on-fail} or access control, it is a copy of the
     * server of {@code run}.
     */
    public static RmqLite start(String... flags) {
        Run.Lease lease = flags.length == 0 ? Run.lease("separate") : null;
        if (lease != null) {
            return new RmqLite(lease.env, lease::release, null);
        }
        return launch(new Security(), flags);
    }

    /** A server with access control: {@code RmqLite.secured().user("app", "secret").acl(file).start()}. */
    public static Security secured() {
        return new Security();
    }

    static RmqLite launch(Security security, String... flags) {
        Launcher process = new Launcher(security, flags);
        return new RmqLite(process.env, process::close, null);
    }

    /**
     * The one server that all tests of this JVM share, and none can close. Under {@code rmq-lite run} it is the server of
     * {@code run}, or a copy with the same seed and faults if another JVM has that. Otherwise the first call starts it.
     */
    public static synchronized RmqLite shared() {
        if (shared == null) {
            Run.Lease lease = Run.lease("join");
            shared = at(lease != null ? lease.env : new Launcher(new Security()).env);
        }
        return shared;
    }

    /**
     * The server that the environment names, as under {@code rmq-lite run}: {@code RMQ_LITE_WEB}, and optionally
     * {@code RMQ_LITE_WEB_TOKEN}, {@code NAMESRV_ADDR} and {@code ROCKETMQ_ENDPOINTS}.
     */
    public static RmqLite current() {
        if (!System.getenv().containsKey("RMQ_LITE_WEB")) {
            throw new IllegalStateException("RMQ_LITE_WEB is not set: run the tests with"
                + " `rmq-lite run -- COMMAND`, and without --headless");
        }
        return at(System.getenv());
    }

    /**
     * A server that runs elsewhere, such as a service container; {@link #close} leaves it running. The two {@code host:port}
     * addresses may be null if no client needs them. The token is {@code RMQ_LITE_WEB_TOKEN}, or that of {@link #withToken}.
     */
    public static RmqLite attach(String consoleUrl, String nameServer, String grpcEndpoint) {
        if (consoleUrl == null || !consoleUrl.matches("https?://\\S+")) {
            throw new IllegalArgumentException("the console's URL must look like http://localhost:8082, not \"" + consoleUrl + "\"");
        }
        return at(consoleUrl, nameServer, grpcEndpoint, System.getenv("RMQ_LITE_WEB_TOKEN"));
    }

    /** Returns a server with the variables that {@code rmq-lite run} would set for these addresses. */
    static RmqLite at(String consoleUrl, String nameServer, String grpcEndpoint, String token) {
        Map<String, String> env = new TreeMap<>();
        env.put("RMQ_LITE_WEB", consoleUrl);
        env.put("RMQ_LITE_WEB_TOKEN", token);
        env.put("NAMESRV_ADDR", nameServer);
        env.put("ROCKETMQ_NAMESRV_ADDR", nameServer);
        env.put("ROCKETMQ_NAME_SERVER", nameServer);
        env.put("SPRING_CLOUD_STREAM_ROCKETMQ_BINDER_NAME_SERVER", nameServer);
        env.put("ROCKETMQ_ENDPOINTS", grpcEndpoint);
        env.put("ROCKETMQ_PRODUCER_ENDPOINTS", grpcEndpoint);
        env.put("ROCKETMQ_PUSH_CONSUMER_ENDPOINTS", grpcEndpoint);
        env.values().removeIf(value -> value == null);
        return at(env);
    }

    static RmqLite at(Map<String, String> env) {
        return new RmqLite(env, null, null);
    }

    /** Tells Spring the address of the shared server: {@code RmqLite.springProperties(registry::add)}. */
    public static void springProperties(BiConsumer<String, Supplier<Object>> add) {
        SpringProperties.ADDRESSES.forEach((name, address) -> add.accept(name, () -> address.apply(shared())));
    }

    /** The messages of a topic, for {@link #await} and {@link #expect}. */
    public static MessageQuery topic(String name) {
        return new MessageQuery(new JsonObject()).with("topic", name);
    }

    /** A message for {@link #send}. */
    public static NewMessage message(String topic, String body) {
        return new NewMessage(new JsonObject()).with("topic", topic).with("body", body);
    }

    /** A message for {@link #send} whose body is no text. */
    public static NewMessage message(String topic, byte[] body) {
        return message(topic, Base64.getEncoder().encodeToString(body)).with("body_encoding", "base64");
    }

    /** A message for {@link #send} whose body is this map as Gson writes it. Objects in it keep their field names. */
    public static NewMessage message(String topic, Map<String, ?> body) {
        Gson gson = Api.GSON.newBuilder().setFieldNamingPolicy(FieldNamingPolicy.IDENTITY).serializeNulls().create();
        return message(topic, gson.toJson(body));
    }

    /** A rule for {@link #faults}. */
    public static Fault fault(String name) {
        return new Fault(new JsonObject()).with("name", name);
    }

    /** Address of the NameServer, {@code host:port}. */
    public String nameServer() { return env.get("NAMESRV_ADDR"); }
    /** Address for 5.x clients, which speak gRPC, {@code host:port}. */
    public String grpcEndpoint() { return env.get("ROCKETMQ_ENDPOINTS"); }
    /** Address of the console and the HTTP interface; null with {@code --headless}. */
    public String consoleUrl() { return env.get("RMQ_LITE_WEB"); }
    /** The name of a secured server's first user, for the clients under test; otherwise null. */
    public String accessKey() { return env.get("ROCKETMQ_ACCESS_KEY"); }
    /** That user's secret. */
    public String secretKey() { return env.get("ROCKETMQ_SECRET_KEY"); }
    /** Environment variables by which other programs find the server. */
    public Map<String, String> env() { return Collections.unmodifiableMap(env); }

    /** The same server; what is waited for has so much time, instead of five seconds. */
    public RmqLite within(Duration time) { return new RmqLite(env, stop, time, token); }
    /** The same server; requests carry this token, the server's {@code --web-token}. */
    public RmqLite withToken(String token) { return new RmqLite(env, stop, timeout, token); }

    /** The same server; requests sign in as this user instead of carrying a token. */
    public RmqLite withUser(String name, String secret) {
        Map<String, String> variables = new TreeMap<>(env);
        variables.keySet().removeIf(key -> key.matches(CREDENTIALS));
        variables.put("ROCKETMQ_ACCESS_KEY", name);
        variables.put("ROCKETMQ_SECRET_KEY", secret);
        return new RmqLite(variables, stop, timeout, null);
    }

    /**
     * Creates or replaces a Normal user. Each of {@code allowed} is a resource and its actions, such as
     * {@code "Topic:orders=Pub,Sub"}. The user survives {@link #reset}, unless the seed has users.
     */
    public void createUser(String name, String secret, String... allowed) {
        List<JsonObject> policies = new ArrayList<>();
        for (String text : allowed) {
            String[] parts = text.split("=");
            if (parts.length != 2) {
                throw new IllegalArgumentException("a permission must look like Topic:orders=Pub,Sub, not \"" + text + "\"");
            }
            JsonObject policy = object("actions", parts[1].split(","));
            policy.addProperty("resource", parts[0]);
            policies.add(policy);
        }
        String path = "acl/users/" + Api.encoded(name);
        try {
            api.ask("DELETE", path, null);
        } catch (AssertionError absent) {
            // If the user exists and cannot be deleted, the next call fails.
        }
        JsonObject user = object("name", name);
        user.addProperty("password", secret);
        post("acl/users", user);
        if (!policies.isEmpty()) {
            post(path + "/policies", object("policies", policies));
        }
    }

    /** Sends messages and returns their ids. */
    public List<String> send(NewMessage... messages) {
        return messages(post("messages", Arrays.toString(messages))).stream().map(StoredMessage::id).collect(Collectors.toList());
    }

    /** Waits until messages are there, or have got so far with a group. */
    public List<StoredMessage> await(MessageQuery wanted) { return messages(post("await", timed(wanted.json))); }
    /**
     * Checks the messages that are there, and those that come until it is quiet. Returns at most 1,000 of them, so check their
     * number with {@link MessageQuery#count}, not with the list's size.
     */
    public List<StoredMessage> expect(MessageQuery wanted) { return messages(post("expect", timed(wanted.json))); }
    /** Waits until all consumer groups have finished all their messages, retries included. */
    public void idle() { post("idle", timed(new JsonObject())); }
    /** Waits until this consumer group has finished all its messages, retries included. */
    public void idle(String group) { post("idle", timed(object("group", group))); }

    /** Returns the server to its seed and its start-up faults. Clients stay connected. */
    public void reset() { post("reset", "{}"); }
    /** Like {@link #reset}, but leaves out the seed. */
    public void resetEmpty() { post("reset", object("seed", false)); }
    /** Keeps the state of the whole server under a name. */
    public void snapshot(String name) { post("snapshot", object("name", name)); }
    /** Brings the state of a snapshot back. Connected clients go on. */
    public void restore(String name) { post("restore", object("name", name)); }

    /** Replaces the server's data with a seed file in YAML, JSON or JSON Lines, such as {@link #export} writes. */
    public void seed(Path file) throws IOException { post("seed", Files.readAllBytes(file)); }
    /** Like {@link #seed}, with the text of such a file. */
    public void seedText(String text) { post("seed", text); }
    /** Writes topics, groups and messages to a file, a JSON object a line. */
    public void export(Path file) throws IOException { Files.write(file, api.text("GET", "export", null).getBytes(UTF_8)); }

    /** What looks wrong with clients, topics and groups. */
    public List<Finding> doctor() { return Arrays.asList(Api.GSON.fromJson(get("doctor").get("findings"), Finding[].class)); }
    /** The server's time. */
    public Clock clock() { return new Clock(); }
    /** Failures on demand. */
    public Faults faults() { return new Faults(); }

    /** Makes {@code rmq-lite run} keep the server's state as the evidence of a failed test. {@link RmqLiteTest} calls this. */
    public void reportFailure(String test) { Run.reportFailed(test, consoleUrl()); }

    /** Ends the server and removes its data, if {@link #start} has started it. */
    @Override
    public void close() {
        if (stop != null) {
            stop.run();
        }
    }

    private JsonObject get(String path) { return api.ask("GET", path, null).getAsJsonObject(); }

    private JsonObject post(String path, Object body) { return api.ask("POST", path, body).getAsJsonObject(); }

    private JsonObject timed(JsonObject wanted) {
        JsonObject timed = wanted.deepCopy();
        if (!timed.has("timeout")) {
            timed.add("timeout", Api.GSON.toJsonTree(timeout));
        }
        return timed;
    }

    private static JsonObject object(String name, Object value) {
        JsonObject object = new JsonObject();
        object.add(name, Api.GSON.toJsonTree(value));
        return object;
    }

    private static List<StoredMessage> messages(JsonObject answer) {
        return Arrays.asList(Api.GSON.fromJson(answer.get("messages"), StoredMessage[].class));
    }

    /** The server's time, by which delays, retries and checks of transactions go. What is due when it moves happens at once. */
    public final class Clock {
        private final boolean waits;

        /** The clock that {@link RmqLite#clock} returns. */
        public Clock() { this(true); }

        private Clock(boolean waits) { this.waits = waits; }

        /** The same clock, but it does not wait for clients to respond while it advances. */
        public Clock noWait() { return new Clock(false); }
        /** Sets the clock back to the machine's time. Messages stay. */
        public Instant reset() { return set("reset", true); }
        /** What the clock shows. */
        public Instant now() { return shown(get("clock")); }
        /** Lets time pass. */
        public Instant advance(Duration time) { return move("advance", time); }
        /** Lets time pass until the clock shows this. */
        public Instant advanceTo(Instant time) { return move("to", time); }
        /** Lets time pass until the next {@code delayed} message, {@code retry}, transaction {@code check}, or {@code any}. */
        public Instant advanceToNext(String what) { return move("advance_to_next", what); }
        /** Stops the clock, or lets it go on. */
        public Instant freeze(boolean frozen) { return set("freeze", frozen); }

        private Instant set(String how, Object value) { return shown(post("clock", object(how, value))); }

        private Instant move(String how, Object value) {
            JsonObject request = object(how, value);
            if (!waits) {
                request.addProperty("wait", false);
            }
            return shown(post("clock", request));
        }

        private Instant shown(JsonObject answer) { return Instant.ofEpochMilli(answer.get("now_ms").getAsLong()); }
    }

    /** Rules by which the server fails on purpose. */
    public final class Faults {
        /** Adds a rule. */
        public void add(Fault rule) { post("faults", rule); }
        /** Removes a rule. */
        public void remove(String name) { api.ask("DELETE", "faults/" + Api.encoded(name), null); }
        /** Removes every rule. */
        public void removeAll() { api.ask("DELETE", "faults", null); }

        /** Returns the rules, each with its hits. */
        public List<Fault> all() {
            List<Fault> rules = new ArrayList<>();
            get("faults").getAsJsonArray("faults").forEach(rule -> rules.add(new Fault(rule.getAsJsonObject())));
            return rules;
        }
    }
}
