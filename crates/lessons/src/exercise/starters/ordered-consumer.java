import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.listener.*;

/** The warehouse works through the steps of orders. */
class Exercise {
    static void run(Clients clients) throws Exception {
        var tried = ConcurrentHashMap.newKeySet();
        var consumer = clients.consumer("warehouse");
        consumer.subscribe("orders", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            var message = messages.get(0);
            String step = Clients.text(message);
            // The bank is busy at the first try. That is not yours to mend.
            if (step.equals("pay") && tried.add(message.getKeys())) {
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            clients.report(message.getKeys(), step);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }
}
