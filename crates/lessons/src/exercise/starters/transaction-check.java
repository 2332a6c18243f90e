import java.util.HashSet;
import java.util.Set;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.*;

/** Answers the transaction checks for a producer that crashed. */
class Exercise {
    static void run(Clients clients) throws Exception {
        Set<String> books = new HashSet<>(Set.of("t1", "t3"));
        clients.transactionProducer("transfers", "transfers", new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                books.add(message.getKeys());
                return LocalTransactionState.COMMIT_MESSAGE;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                boolean paid = message.getBody().length > 0;
                return paid ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
            }
        });
    }
}
