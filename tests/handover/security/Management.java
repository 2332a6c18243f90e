import java.util.Arrays;
import java.util.List;

/** The requests 3001 to 3010, valid and invalid: code, remark, header fields and body must be those of Apache 5.3.3. */
final class Management {
    private static final String PUB = "{'resource':'Topic:orders','actions':['Pub'],'decision':'Allow'}";

    private final Comparison both;

    Management(Comparison both) {
        this.both = both;
    }

    void run() throws Exception {
        users();
        policies();
        invalidPolicies();
        superUsers();
        intendedDifferences();
        deletions();
        both.finish();
    }

    private void same(int code, String body, Object... fields) throws Exception {
        both.same(Node.ADMIN, new Node.Request(code, body, fields));
    }

    private void user(int code, String name, String attributes) throws Exception {
        same(code, "{'username':'" + name + "'" + (attributes.isEmpty() ? "" : ",") + attributes + "}", "username", name);
        same(3004, null, "username", name);
    }

    private void acl(int code, String user, String policyType, String entries) throws Exception {
        both.same(Node.ADMIN, Node.putAcl(code, user, policyType, entries));
        same(3009, null, "subject", "User:" + user);
    }

    private void users() throws Exception {
        user(3001, "alice", "'password':'alice-secret'");
        user(3001, "alice", "'password':'again'");
        user(3001, "bob", "'password':'bob-secret','userType':'normal','userStatus':'disable'");
        user(3001, "Zoë 用户", "'password':'密码 ü','userType':'SUPER'");
        user(3001, "carol", "'password':'carol-secret','userType':'unknown'");
        user(3001, "dave", "");
        user(3001, "dave", "'password':' '");
        user(3001, " ", "'password':'secret'");
        user(3002, "bob", "'userStatus':'enable'");
        user(3002, "carol", "'password':'changed','userType':'Super'");
        user(3002, "carol", "'password':'','userType':'Normal'");
        user(3002, "carol", "");
        user(3002, "dave", "'password':'secret'");
        user(3002, " ", "");
        user(3001, "", "'password':'secret'");
        same(3001, "{'username':'in-body','password':'secret'}", "username", "in-header");
        for (String filter : List.of("", " ", "a", "A", "in-", "absent")) {
            same(3005, null, "filter", filter);
        }
        same(3005, null);
    }

    private void policies() throws Exception {
        same(3009, null, "subject", "User:alice");
        same(3010, null);
        acl(3006, "alice", "Custom", PUB + ",{'resource':'Group:bill*','actions':['sub','GET'],'decision':'deny','sourceIps':['10.0.0.0/8','::1']}");
        acl(3006, "alice", "Custom", "{'resource':'topic:orders','actions':['Sub','Publish'],'decision':'Allow'}");
        acl(3007, "alice", "Default", "{'resource':'*','actions':['All'],'decision':'Deny'}");
        acl(3007, "alice", "Custom", "{'resource':'Cluster:*','actions':['Get'],'decision':'Allow','sourceIps':[]}");
        acl(3007, "bob", "unknown", "{'resource':'Topic:a*b*','actions':['Pub'],'decision':'Allow'}");
        acl(3006, "carol", "Custom", PUB);
        acl(3006, "carol", "Default", PUB);
        acl(3006, "dave", "Custom", PUB);
        for (String subject : List.of("", "alice", "User:b", "absent")) {
            for (String resource : List.of("", "orders", "Group:", "absent")) {
                same(3010, null, "subjectFilter", subject, "resourceFilter", resource);
            }
        }
    }

    private void invalidPolicies() throws Exception {
        for (String entry : List.of(PUB.replace("Topic:", "Queue:"), PUB.replace("Topic:", ""), PUB.replace("'Pub'", ""),
            PUB.replace("Pub", "Publish"), PUB.replace("Pub", "Any"), PUB.replace("Allow", "Maybe"), PUB.replace(",'decision':'Allow'", ""),
            PUB.replace("}", ",'sourceIps':['10.0.0.*']}"), PUB.replace("}", ",'sourceIps':['10.0.0.0/33']}"),
            PUB.replace("}", ",'sourceIps':['']}"), PUB + "," + PUB.replace("Allow", ""), "")) {
            acl(3006, "bob", "Custom", entry);
        }
    }

    private void intendedDifferences() throws Exception {
        String exception = "Apache's remark is the text of an exception";
        for (String body : Arrays.asList(null, "{'subject':'User:bob','policies':[]}")) {
            both.differs(exception, Node.ADMIN, new Node.Request(3006, body, "subject", "User:bob"),
                "1 .*Exception: The body of acl is null, .*", "1 The body of acl is null");
        }
        both.differs(exception, Node.ADMIN, new Node.Request(3009, null, "subject", "bob"),
            "1 java.lang.NullPointerException.*", "1 the subject must have the form User:NAME");
        both.differs("5.3.3 also looks for the resource filter in the subject, which 5.5.0 does not", Node.ADMIN,
            new Node.Request(3010, null, "resourceFilter", "alice"), "0 .*User:alice.*", "0");
        both.same(Node.ADMIN, Node.createUser("frank"));
        both.differs("an ignored misspelling would leave the user enabled", Node.ADMIN,
            new Node.Request(3002, "{'userStatus':'disabled'}", "username", "frank"), "0", "16 The user status must be enable or disable.");
        both.same(Node.ADMIN, Node.putAcl(3006, "frank", "Default", PUB));
        both.same(Node.ADMIN, Node.putAcl(3006, "frank", "Custom", PUB));
        both.differs("rmq-lite lists policy types in the order of their precedence, not of their creation", Node.ADMIN,
            new Node.Request(3009, null, "subject", "User:frank"), "0 .*Default.*Custom.*", "0 .*Custom.*Default.*");
    }

    /** A Normal user with permissions on the cluster manages Normal users only. */
    private void superUsers() throws Exception {
        both.same(Node.ADMIN, Node.createUser("operator"));
        Node.Caller operator = Node.Caller.of("operator");
        both.same(operator, Node.createUser("erin"));
        both.same(operator, new Node.Request(3005, null, "filter", ""));
        acl(3006, "operator", "Custom", "{'resource':'Cluster:DefaultCluster','actions':['Get','Update'],'decision':'Allow'}");
        for (Node.Request request : List.of(Node.createUser("erin"), Node.putAcl(3006, "erin", "Custom", PUB),
            new Node.Request(3001, "{'password':'secret','userType':'Super'}", "username", "root"),
            new Node.Request(3002, "{'userType':'Super'}", "username", "erin"),
            new Node.Request(3002, "{'password':'changed'}", "username", "admin"),
            new Node.Request(3003, null, "username", "admin"),
            new Node.Request(3004, null, "username", "operator"))) {
            both.same(operator, request);
        }
        both.differs("only Super users see the passwords of others", operator, new Node.Request(3004, null, "username", "admin"),
            "0 .*admin-secret.*", "0 \\{\"userStatus\":\"enable\",\"userType\":\"Super\",\"username\":\"admin\"}");
    }

    private void deletions() throws Exception {
        for (String[] which : new String[][] {{"", "Topic:absent"}, {"", "Group:bill*"}, {"", "*"}, {"Default", "*"}, {"", ""}, {"", ""}}) {
            same(3008, null, "subject", "User:alice", "policyType", which[0], "resource", which[1]);
            same(3009, null, "subject", "User:alice");
        }
        same(3008, null, "subject", "User:dave");
        same(3003, null, "username", "dave");
        for (String name : List.of("alice", "bob", "carol", "erin", "frank", "operator", "in-header", "Zoë 用户")) {
            same(3003, null, "username", name);
        }
        same(3005, null, "filter", "");
        same(3010, null, "subjectFilter", "", "resourceFilter", "");
    }
}
