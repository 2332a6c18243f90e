import org.apache.rocketmq.client.consumer.listener.*;

/** Ships paid orders. */
class Exercise {
    static void run(Clients clients) throws Exception {
        var consumer = clients.consumer("shipping");
        consumer.subscribe("orders", "paid");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            var message = messages.get(0);
            clients.report(message.getKeys(), "shipped");
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }
}
