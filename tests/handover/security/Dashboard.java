import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.remoting.protocol.body.AclInfo;
import org.apache.rocketmq.remoting.protocol.body.UserInfo;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * The admin calls behind the login and the ACL page of rocketmq-dashboard 2.1.0, made with the client that it uses, 5.3.3. The
 * dashboard itself is not on Maven Central.
 */
final class Dashboard {
    private final List<String> results = new ArrayList<>();

    static void compare(Comparison both) throws Exception {
        List<String> ofApache = new Dashboard().visit(both.apache);
        List<String> ofLite = new Dashboard().visit(both.lite);
        for (int i = 0; i < ofApache.size(); i++) {
            both.same("the dashboard's call " + i, ofApache.get(i), ofLite.get(i));
        }
        both.finish();
    }

    private List<String> visit(Node node) throws Exception {
        DefaultMQAdminExt admin = client(node, Node.ADMIN);
        var cluster = admin.examineBrokerClusterInfo();
        String brokerName = cluster.getClusterAddrTable().get(Node.CLUSTER).iterator().next();
        String broker = cluster.getBrokerAddrTable().get(brokerName).getBrokerAddrs().get(0L);

        admin.createUser(broker, UserInfo.of("viewer", "first-secret", "Normal", "enable"));
        admin.updateUser(broker, UserInfo.of("viewer", "viewer-secret", "Normal", "enable"));
        keep(admin.listUser(broker, ""));
        search(admin, broker, "");
        admin.createAcl(broker, acl("Topic:orders", List.of("Pub", "Sub"), List.of(), "Allow"));
        admin.createAcl(broker, acl("Group:billing", List.of("Sub"), null, "Allow"));
        admin.updateAcl(broker, acl("Topic:orders", List.of("Pub"), List.of("10.0.0.0/8"), "Deny"));
        for (String text : List.of("", "viewer", "Group", "absent")) {
            search(admin, broker, text);
        }

        // The login compares the typed password with the broker's, and then signs as that user.
        keep(admin.getUser(broker, "absent"));
        UserInfo user = admin.getUser(broker, "viewer");
        keep(user);
        try {
            keep(client(node, new Node.Caller(user.getUsername(), user.getPassword(), null)).listUser(broker, ""));
        } catch (MQBrokerException denial) {
            keep(denial.getResponseCode() + " " + denial.getErrorMessage());
        }

        for (String resource : List.of("Topic:orders", "")) {
            admin.deleteAcl(broker, "User:viewer", resource);
            search(admin, broker, "");
        }
        admin.deleteUser(broker, "viewer");
        keep(admin.listUser(broker, ""));
        return results;
    }

    private static DefaultMQAdminExt client(Node node, Node.Caller caller) throws Exception {
        DefaultMQAdminExt client = new DefaultMQAdminExt(caller.signer(), 20_000);
        client.setNamesrvAddr(node.namesrv);
        client.start();
        return client;
    }

    /** The search box looks for its text in subjects and in resources, and shows the union. */
    private void search(DefaultMQAdminExt admin, String broker, String text) throws Exception {
        keep(Stream.of(admin.listAcl(broker, text, ""), admin.listAcl(broker, "", text)).filter(Objects::nonNull).flatMap(List::stream)
            .map(Comparison::json).distinct().collect(Collectors.toList()));
    }

    /** The page sends one request for each resource. */
    private static AclInfo acl(String resource, List<String> actions, List<String> sourceIps, String decision) {
        AclInfo acl = AclInfo.of("User:viewer", List.of(resource), actions, sourceIps, decision);
        acl.getPolicies().get(0).setPolicyType("Custom");
        return acl;
    }

    private void keep(Object result) {
        results.add(Comparison.json(result));
    }
}
