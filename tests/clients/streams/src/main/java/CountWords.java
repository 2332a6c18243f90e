import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Properties;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.streams.core.RocketMQStream;
import org.apache.rocketmq.streams.core.rstream.StreamBuilder;
import org.apache.rocketmq.streams.core.util.Pair;

/** Counts a word with RocketMQ Streams, which creates its shuffle topic as a static topic (request 513). */
public class CountWords {
    public static void main(String[] args) throws Exception {
        String nameServer = System.getenv("NAMESRV_ADDR");
        DefaultMQProducer producer = new DefaultMQProducer("writers");
        producer.setNamesrvAddr(nameServer);
        producer.setSendMsgTimeout(30_000);
        producer.start();
        // Creates the topic.
        producer.send(new Message("words", "order".getBytes(UTF_8)));

        StreamBuilder builder = new StreamBuilder("count");
        builder.source("words", body -> new Pair<>(null, new String(body, UTF_8)))
            .keyBy(word -> word)
            .count()
            .toRStream()
            .foreach(count -> {
                System.out.println("received order " + count);
                System.out.flush();
                Runtime.getRuntime().halt(0);
            });
        Properties properties = new Properties();
        properties.put(MixAll.NAMESRV_ADDR_PROPERTY, nameServer);
        new Thread(new RocketMQStream(builder.build(), properties)::start).start();
        // The stream begins at the end of the topic, and does not say when.
        while (true) {
            producer.send(new Message("words", "order".getBytes(UTF_8)));
            Thread.sleep(200);
        }
    }
}
