import java.math.BigDecimal;
import org.apache.rocketmq.client.consumer.listener.*;

/** Prints invoices. */
class Exercise {
    static void run(Clients clients) throws Exception {
        var consumer = clients.consumer("printers");
        consumer.subscribe("invoices", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            var message = messages.get(0);
            var amount = new BigDecimal(Clients.text(message));
            clients.report(message.getKeys(), "printed " + amount);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }
}
