package rmqlite;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.junit.jupiter.api.Test;

/** The same route request creates a topic for a consumer, and tells admin code that the topic is missing. */
class FirstUseTest extends ClientTest {
    private final Server server = Server.shared();

    /** The request for the cluster's brokers shows that this is an admin client. */
    @Test
    void aTopicIsCreatedUnlessItExists() throws Exception {
        DefaultMQAdminExt admin = new DefaultMQAdminExt();
        introduce(admin, server, "admin");
        admin.start();
        closing(admin::shutdown);
        admin.examineBrokerClusterInfo();
        for (int queues : new int[] {16, 2}) {
            String topic = Names.unique("checked");
            try {
                admin.examineTopicRouteInfo(topic);
            } catch (MQClientException missing) {
                admin.createAndUpdateTopicConfig(server.broker(), new TopicConfig(topic, queues, queues, 6));
            }
            Admin.of(server).awaitRoute(topic);
            assertEquals(queues, admin.examineTopicRouteInfo(topic).getQueueDatas().get(0).getWriteQueueNums());
        }
    }

    /** Spring Cloud Stream does this when it starts a partitioned binding. */
    @Test
    void aProducerGetsTheQueuesOfAMissingTopic() throws Exception {
        Oracle.apacheFails(server, "only a send creates the topic");
        assertEquals(4, producer(server).fetchPublishMessageQueues(Names.unique("partitioned")).size());
    }

    /** The listener starts before the group whose dead letters it reads. */
    @Test
    void aListenerGetsTheFirstDeadLetter() throws Exception {
        Oracle.apacheFails(server, "the listener finds the dead-letter queue up to 30 s after the first dead letter");
        String topic = Admin.of(server).createTopic(server, Names.unique("poison"), 1);
        String group = Names.unique("g");
        Received deadLetters = consume(server, Names.unique("listener"), "%DLQ%" + group, "*");
        DefaultMQPushConsumer failing = newPushConsumer(server, group);
        failing.setMaxReconsumeTimes(0);
        failing.subscribe(topic, "*");
        failing.registerMessageListener((MessageListenerConcurrently) (messages, context) -> ConsumeConcurrentlyStatus.RECONSUME_LATER);
        failing.start();
        producer(server).send(message(topic, "poison"));
        deadLetters.awaitAll(List.of("poison"), SOON);
    }
}
