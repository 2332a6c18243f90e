import java.util.List;
import org.apache.rocketmq.client.consumer.listener.*;

/** Two services, each with its own consumer. */
class Exercise {
    static void run(Clients clients) throws Exception {
        for (String service : List.of("stock", "mail")) {
            var consumer = clients.consumer("shop");
            consumer.subscribe("sales", "*");
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                var message = messages.get(0);
                clients.report(message.getKeys(), service);
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
        }
    }
}
