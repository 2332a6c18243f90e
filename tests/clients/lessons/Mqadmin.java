import java.util.Scanner;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/** Apache's mqadmin for each line of the input, all in one JVM; a line with a single dot ends each output. */
public class Mqadmin {
    public static void main(String[] args) {
        for (Scanner lines = new Scanner(System.in); lines.hasNextLine(); ) {
            MQAdminStartup.main0(lines.nextLine().split(" "), null);
            System.out.println("\n.");
        }
    }
}
