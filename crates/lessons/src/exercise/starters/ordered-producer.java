import java.util.List;
import org.apache.rocketmq.client.producer.selector.*;

/** Publishes the events of three orders. */
class Exercise {
    static void run(Clients clients) throws Exception {
        for (String order : List.of("A", "B", "C")) {
            for (String step : List.of("create", "pay", "ship", "finish")) {
                var message = Clients.message("orders", order, step);
                System.out.println(clients.producer.send(message));
            }
        }
    }
}
