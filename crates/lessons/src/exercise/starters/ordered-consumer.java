import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.listener.*;

/** Processes the events of each order. */
class Exercise {
    static void run(Clients clients) throws Exception {
        var tried = ConcurrentHashMap.newKeySet();
        var consumer = clients.consumer("warehouse");
        consumer.subscribe("orders", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            var message = messages.get(0);
            String step = Clients.text(message);
            // Simulates a payment that fails on its first attempt. Leave this as it is.
            if (step.equals("pay") && tried.add(message.getKeys())) {
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            clients.report(message.getKeys(), step);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }
}
