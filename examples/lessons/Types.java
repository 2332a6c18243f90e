import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.MessageListener;

/**
 * The snippets for priorities and lite topics, for rocketmq-client-java: {@code Types PRIORITY_TOPIC PARENT_TOPIC GROUP}. Reads the
 * address from ROCKETMQ_ENDPOINTS.
 */
public class Types {
  public static void main(String[] args) throws Exception {
    var server = ClientConfiguration.newBuilder().setEndpoints(System.getenv("ROCKETMQ_ENDPOINTS"))
      .enableSsl(false).setRequestTimeout(java.time.Duration.ofSeconds(30)).build();
    var provider = ClientServiceProvider.loadService();
    var producer = provider.newProducerBuilder().setClientConfiguration(server).setTopics(args[0], args[1]).build();

    var builder = provider.newMessageBuilder().setTopic(args[0]).setBody("alert".getBytes());
    // snippet send-priority
    producer.send(builder.setPriority(2).build());
    // end

    builder = provider.newMessageBuilder().setTopic(args[1]).setBody("hello".getBytes());
    // snippet send-lite
    producer.send(builder.setLiteTopic("ann").build());
    // end

    MessageListener listener = message -> ConsumeResult.SUCCESS;
    var consumer = provider.newLitePushConsumerBuilder().setClientConfiguration(server)
      .setConsumerGroup(args[2]).bindTopic(args[1]).setMessageListener(listener).build();
    // snippet subscribe-lite
    // A LitePushConsumer, built with bindTopic(parent).
    consumer.subscribeLite("ann");
    // end
    Thread.currentThread().join();
  }
}
