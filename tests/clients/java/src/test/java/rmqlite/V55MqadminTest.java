package rmqlite;

import static org.junit.jupiter.api.Assertions.assertFalse;

import java.util.regex.Pattern;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.java.impl.Client;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.junit.jupiter.api.Test;

/** The commands and options that are new in Apache's mqadmin 5.5.0. */
class V55MqadminTest extends V55Clients {
    @Test
    void sixCommandsShowLiteTopics() throws Exception {
        String parent = topic("LITE");
        String group = liteGroup(parent);
        sendLite(parent, "read", "1", "2");
        sendLite(parent, "unread", "1");
        LitePushConsumer consumer = liteConsumer(group, parent, new Inbox());
        consumer.subscribeLite("read");
        String clientId = ((Client) consumer).getClientId().toString();
        Until.holds("both are acknowledged", SOON,
            () -> Mqadmin.run(SERVER, "getLiteGroupInfo", "-p", parent, "-g", group, "-l", "read").matches("^\\S+ +2 +2 +0 "));
        consumer.unsubscribeLite("read");
        sendLite(parent, "read", "3");
        consumer.subscribeLite("idle");
        Until.holds("the lag shows", SOON, () -> Mqadmin.run(SERVER, "getLiteGroupInfo", "-p", parent, "-g", group)
            .matches("Total Lag Count: 1$[\\s\\S]*^1 +read +1 "));
        Mqadmin.run(SERVER, "getBrokerLiteInfo", "-c", "DefaultCluster", "-d")
            .says("Topic Meta: .*\"" + parent + "\":-1", "Group Meta: .*\"" + parent + "\":\\[\"" + group + "\"]");
        Mqadmin.run(SERVER, "getParentTopicInfo", "-p", parent).says("^\\S+ +-1 +2 +\\d+ +\\[" + group + "]");
        Mqadmin.run(SERVER, "getLiteTopicInfo", "-p", parent, "-l", "read").says("^\\S+ +0 +3 .* true +0 ");
        Mqadmin.run(SERVER, "getLiteTopicInfo", "-p", parent, "-l", "idle", "-s").says("^\\S+ +0 +0 +- +true +1 ", Pattern.quote(clientId));
        Mqadmin.run(SERVER, "getLiteClientInfo", "-p", parent, "-g", group, "-c", clientId, "-s")
            .says("^\\S+ +1 ", Pattern.quote("Lite Topics: [%LMQ%$" + parent + "$idle]"));
        Mqadmin.run(SERVER, "triggerLiteDispatch", "-p", parent, "-g", group).says("^\\S+ +dispatched");
    }

    @Test
    void messagesAreFoundByTag() throws Exception {
        String topic = topic("NORMAL");
        DefaultMQProducer producer = producer(SERVER);
        String other = producer.send(message(topic, "refunded", "2")).getMsgId();
        String paid = producer.send(message(topic, "paid", "1")).getMsgId();
        Mqadmin found = Until.gives("the tag is indexed", SOON, () -> {
            Mqadmin query = Mqadmin.run(SERVER, "queryMsgByKey", "-t", topic, "-k", "paid", "-p", "T");
            return query.matches(paid) ? query : null;
        });
        assertFalse(found.matches(other), found::toString);
    }
}
