import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;

/** The POP snippets for rocketmq-client-java: {@code Pop pop TOPIC GROUP}. Reads the address from ROCKETMQ_ENDPOINTS. */
public class Pop {
  static SimpleConsumer consumer;

  public static void main(String[] args) throws Exception {
    var server = ClientConfiguration.newBuilder().setEndpoints(System.getenv("ROCKETMQ_ENDPOINTS"))
      .enableSsl(false).setRequestTimeout(Duration.ofSeconds(30)).build();
    consumer = ClientServiceProvider.loadService().newSimpleConsumerBuilder()
      .setClientConfiguration(server)
      .setConsumerGroup(args[2])
      .setSubscriptionExpressions(Map.of(args[1], FilterExpression.SUB_ALL))
      .setAwaitDuration(Duration.ofSeconds(5))
      .build();
    while (true) {
      // snippet pop
      var messages = consumer.receive(1, Duration.ofMinutes(1));
      for (MessageView message : messages) {
        handle(message);
        consumer.ack(message);
      }
      // end
    }
  }

  static void handle(MessageView message) throws ClientException {
    // snippet extend
    consumer.changeInvisibleDuration(
      message, Duration.ofMinutes(2));
    // end
  }
}
