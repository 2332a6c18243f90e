import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.listener.*;

/** Books each payment. */
class Exercise {
    static void run(Clients clients) throws Exception {
        var booked = ConcurrentHashMap.newKeySet();
        var consumer = clients.consumer("billing");
        consumer.subscribe("payments", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            var message = messages.get(0);
            if (booked.add(message.getMsgId())) {
                clients.report(message.getKeys(), "booked");
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }
}
