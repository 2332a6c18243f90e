import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The twelve user and ACL commands print the same, whichever mqadmin runs them against whichever server. */
final class Commands {
    /** HERE is the broker under test, and THERE the other one, so that users are copied in both directions. */
    private static final List<String> SCRIPT = List.of(
        "createUser -c DefaultCluster -u shop -p shop-secret",
        "createUser -b HERE -u shop-admin -p other-secret -t Super",
        "createUser -b HERE -u shop -p again",
        "updateUser -b HERE -u shop-admin -s disable",
        "getUser -b HERE -u shop",
        "listUser -c DefaultCluster -f shop",
        "createAcl -c DefaultCluster -s User:shop -r Topic:order*,Group:billing -a Pub,Sub -d Allow",
        "updateAcl -b HERE -s User:shop -r Group:billing -a Sub -d Deny -i 10.0.0.0/8,127.0.0.1",
        "getAcl -b HERE -s User:shop",
        "copyUser -f HERE -t THERE -u shop",
        "copyAcl -f HERE -t THERE -s User:shop",
        "getUser -b THERE -u shop",
        "listAcl -b THERE -s shop",
        "deleteAcl -b HERE -s User:shop -r Group:billing",
        "listAcl -c DefaultCluster -s shop",
        "deleteUser -c DefaultCluster -u shop",
        "deleteUser -b HERE -u shop-admin",
        "deleteUser -b THERE -u shop",
        "listUser -b HERE -f shop");
    /** Of a failure, only the broker's code and remark are compared: Apache's tool prints a stack trace, and ours a line. */
    private static final Pattern FAILURE = Pattern.compile("(?:CODE:|with code) (\\d+)(?: +DESC)?: (.*?)(?= BROKER:|\n)");

    interface Mqadmin {
        String run(String... words) throws Exception;
    }

    private Commands() {
    }

    static void compare(Comparison both, Mqadmin builtIn) throws Exception {
        String expected = transcript(ApacheMqadmin::run, both.apache, both.lite);
        Scene.check(expected.contains("copy acl of User:shop from HERE to THERE success.") && expected.contains("The user is existed"), expected);
        both.same("Apache's mqadmin", expected, transcript(ApacheMqadmin::run, both.lite, both.apache));
        both.same("the built-in mqadmin against Apache", expected, transcript(builtIn, both.apache, both.lite));
        both.same("the built-in mqadmin against rmq-lite", expected, transcript(builtIn, both.lite, both.apache));
        both.finish();
    }

    private static String transcript(Mqadmin mqadmin, Node here, Node there) throws Exception {
        StringBuilder transcript = new StringBuilder();
        for (String command : SCRIPT) {
            String printed = mqadmin.run((command.replace("THERE", there.broker).replace("HERE", here.broker) + " -n " + here.namesrv).split(" "));
            Matcher failure = FAILURE.matcher(printed);
            transcript.append("\n$ ").append(command).append('\n').append(failure.find() ? failure.group(1) + " " + failure.group(2) : printed);
        }
        return transcript.toString().replace(here.broker, "HERE").replace(there.broker, "THERE");
    }
}
