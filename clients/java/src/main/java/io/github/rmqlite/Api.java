package io.github.rmqlite;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.FieldNamingPolicy;
import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import com.google.gson.JsonPrimitive;
import com.google.gson.JsonSerializer;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.net.URLEncoder;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.time.Instant;
import java.util.Scanner;
import javax.net.ssl.HttpsURLConnection;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManagerFactory;

/** The HTTP interface of one server. A refusal becomes an {@link AssertionError} with its reason and its evidence. */
final class Api {
    static final Gson GSON = new GsonBuilder().disableHtmlEscaping()
        .setFieldNamingPolicy(FieldNamingPolicy.LOWER_CASE_WITH_UNDERSCORES)
        .registerTypeAdapter(Duration.class, (JsonSerializer<Duration>) (it, t, json) -> new JsonPrimitive(it.toMillis() + "ms"))
        .registerTypeAdapter(Instant.class, (JsonSerializer<Instant>) (it, t, json) -> new JsonPrimitive(it.toString()))
        .create();
    /** The members of a refusal that hold messages, and how many of each are shown. */
    private static final String[] EVIDENCE = {"messages", "on_their_way", "timeline", "others"};
    private static final int SHOWN_MAX = 10;

    /** Null if the server is headless. */
    private final String url;
    private final String authorization;
    private final String ca;

    /** {@code authorization} is the value of that header, and {@code ca} the path of the CA to trust; both may be null. */
    Api(String console, String authorization, String ca) {
        url = console == null ? null : console.replaceAll("/+$", "") + "/api/v1/";
        this.authorization = authorization;
        this.ca = ca;
    }

    private SSLSocketFactory trustingCa() throws IOException {
        try (InputStream file = new FileInputStream(ca)) {
            KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
            store.load(null);
            for (Certificate certificate : CertificateFactory.getInstance("X.509").generateCertificates(file)) {
                store.setCertificateEntry("ca" + store.size(), certificate);
            }
            TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(store);
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(null, trust.getTrustManagers(), null);
            return context.getSocketFactory();
        } catch (GeneralSecurityException cause) {
            throw new IOException("cannot use the CA in " + ca, cause);
        }
    }

    /** Asks and returns the answer, which is JSON; so is {@code body}, or null where there is none. */
    JsonElement ask(String method, String path, Object body) {
        return JsonParser.parseString(text(method, path, body));
    }

    /** Does the same where the answer is no JSON. */
    String text(String method, String path, Object body) {
        if (url == null) {
            throw new IllegalStateException("this server has no HTTP API: start it without --headless");
        }
        try {
            HttpURLConnection connection = (HttpURLConnection) URI.create(url + path).toURL().openConnection(Proxy.NO_PROXY);
            if (connection instanceof HttpsURLConnection && ca != null && !ca.isEmpty()) {
                ((HttpsURLConnection) connection).setSSLSocketFactory(trustingCa());
            }
            connection.setRequestMethod(method);
            connection.setRequestProperty("Content-Type", "application/json");
            if (authorization != null) {
                connection.setRequestProperty("Authorization", authorization);
            }
            // Java sends a request again when the server has closed the connection that it kept for it.
            connection.setRequestProperty("Connection", "close");
            if (body != null) {
                byte[] bytes = body instanceof byte[] ? (byte[]) body : body.toString().getBytes(UTF_8);
                connection.setDoOutput(true);
                connection.setFixedLengthStreamingMode(bytes.length);
                try (OutputStream out = connection.getOutputStream()) {
                    out.write(bytes);
                }
            }
            int status = connection.getResponseCode();
            // Java discards the body of this response to a streamed request.
            if (status == HttpURLConnection.HTTP_UNAUTHORIZED && connection.getErrorStream() == null) {
                throw new AssertionError("rmq-lite at " + url + " needs valid credentials; pass its --web-token to withToken,"
                    + " or a user to withUser");
            }
            boolean done = status == HttpURLConnection.HTTP_OK;
            try (Scanner answer = new Scanner(done ? connection.getInputStream() : connection.getErrorStream(), "UTF-8")) {
                String text = answer.useDelimiter("\\A").next();
                // Java pools the connection unless the response also says "close", which a proxy may omit. This has no
                // effect once the stream is closed.
                connection.disconnect();
                if (!done) {
                    throw new AssertionError(explained(JsonParser.parseString(text).getAsJsonObject()));
                }
                return text;
            }
        } catch (IOException cause) {
            throw new UncheckedIOException("cannot reach rmq-lite at " + url, cause);
        }
    }

    /** Writes a name as a part of a path. */
    static String encoded(String name) {
        try {
            return URLEncoder.encode(name, "UTF-8").replace("+", "%20");
        } catch (IOException cause) {
            throw new UncheckedIOException(cause);
        }
    }

    /** The server's sentence, and below it the messages that it tells of. */
    private String explained(JsonObject problem) {
        StringBuilder text = new StringBuilder(problem.get("detail").getAsString());
        for (String kind : EVIDENCE) {
            JsonArray all = problem.has(kind) ? problem.getAsJsonArray(kind) : new JsonArray();
            for (int i = 0; i < Math.min(all.size(), SHOWN_MAX); i++) {
                JsonElement it = all.get(i);
                Object shown = it.isJsonPrimitive() ? it.getAsString() : GSON.fromJson(it, StoredMessage.class);
                text.append("\n  ").append(kind.equals("on_their_way") ? "pending" : kind).append(": ").append(shown);
            }
        }
        return text.toString();
    }
}
