import com.alibaba.fastjson.JSON;
import com.alibaba.fastjson.serializer.SerializerFeature;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.TreeMap;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/** Sends the same requests to Apache and to rmq-lite, and collects the responses that differ. */
final class Comparison {
    private static final int SHOWN_MAX = 20;
    /** Apache leaves this placeholder in some successful responses. It is an intended difference that rmq-lite sends no remark. */
    private static final String PLACEHOLDER = "not set any response code";

    final Node apache;
    final Node lite;
    private final List<String> differences = new ArrayList<>();

    Comparison(Node apache, Node lite) {
        this.apache = apache;
        this.lite = lite;
    }

    /** Compares code, remark, header fields and body, and returns Apache's response as text. */
    String same(Node.Caller caller, Node.Request request) throws Exception {
        return same(caller + ": " + request, whole(apache.call(caller, request)), whole(lite.call(caller, request)));
    }

    String same(String what, String ofApache, String ofLite) {
        if (!ofApache.equals(ofLite)) {
            report(what, ofApache, ofLite);
        }
        return ofApache;
    }

    /** Checks an intended difference: each server's response must match its pattern. */
    void differs(String why, Node.Caller caller, Node.Request request, String ofApache, String ofLite) throws Exception {
        String apacheSaid = whole(apache.call(caller, request));
        String liteSaid = whole(lite.call(caller, request));
        if (!apacheSaid.matches("(?s)" + ofApache) || !liteSaid.matches("(?s)" + ofLite)) {
            report(caller + ": " + request + "\n  should be " + ofApache + " and " + ofLite + ", because " + why, apacheSaid, liteSaid);
        }
    }

    private void report(String what, String ofApache, String ofLite) {
        differences.add(what + "\n  " + apache.name + ": " + ofApache + "\n  rmq-lite: " + ofLite);
    }

    void finish() {
        Scene.check(differences.isEmpty(), differences.size() + " responses differ:\n"
            + String.join("\n", differences.subList(0, Math.min(SHOWN_MAX, differences.size()))));
    }

    static String codeAndRemark(RemotingCommand response) {
        String remark = response.getRemark();
        boolean isAbsent = remark == null || response.getCode() == 0 && remark.equals(PLACEHOLDER);
        return response.getCode() + (isAbsent ? "" : " " + remark);
    }

    private static String whole(RemotingCommand response) {
        String text = codeAndRemark(response);
        if (response.getExtFields() != null && !response.getExtFields().isEmpty()) {
            text += " " + new TreeMap<>(response.getExtFields());
        }
        if (response.getBody() != null) {
            String body = new String(response.getBody(), StandardCharsets.UTF_8);
            text += " " + (body.startsWith("{\"") || body.startsWith("[") ? json(JSON.parse(body)) : body);
        }
        return text;
    }

    /** Prints a value with sorted keys. */
    static String json(Object value) {
        return JSON.toJSONString(value, SerializerFeature.MapSortField, SerializerFeature.DisableCircularReferenceDetect);
    }
}
