"""Priority messages and lite topics with the 5.x client for Python. ../../priority-and-lite.sh creates the topics and groups."""
import os
import queue
import re
import time
import unittest

from features import SOON, message
from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, LitePushConsumer, LiteSimpleConsumer,
                      MessageListener, Producer, SimpleConsumer)
from rocketmq.v5.exception import InternalErrorException, LiteSubscriptionQuotaExceededException

SERVER = ClientConfiguration(os.environ["ROCKETMQ_ENDPOINTS"], Credentials())
PRIORITY, LITE = (name + os.environ["TOPIC_SUFFIX"] for name in ("PythonPriority", "PythonLite"))


def once_settled(call):
    """Repeats a call that fails because this client can start before it has exchanged its settings."""
    deadline = time.monotonic() + SOON
    while True:
        try:
            return call()
        except (InternalErrorException, LiteSubscriptionQuotaExceededException) as error:
            if not re.search('"settings" is null|quota: 0', str(error)) or time.monotonic() > deadline:
                raise


def subscribe(consumer, lite_topic):
    once_settled(lambda: consumer.subscribe_lite(lite_topic))
    # This client sends each letter of the name as a lite topic, and corrects that only with its full set, every 30 s.
    consumer.subscribe_lite_all()


class Inbox(MessageListener):
    def __init__(self):
        self.messages = queue.Queue()

    def consume(self, message):
        self.messages.put((message.lite_topic, message.body.decode()))
        return ConsumeResult.SUCCESS


class PriorityAndLite(unittest.TestCase):
    def started(self, client):
        client.startup()
        self.addCleanup(client.shutdown)
        return client

    def send_lite(self, *names_and_bodies):
        producer = self.started(Producer(SERVER, (LITE,)))
        for lite_topic, body in names_and_bodies:
            sent = message(LITE, body)
            sent.lite_topic = lite_topic
            producer.send(sent)

    def test_highest_priority_comes_first(self):
        producer = self.started(Producer(SERVER, (PRIORITY,)))
        for priority in 1, 0, 3, 2:
            sent = message(PRIORITY, str(priority))
            sent.priority = priority
            producer.send(sent)
        consumer = self.started(SimpleConsumer(SERVER, PRIORITY + "Readers", {PRIORITY: FilterExpression()}, SOON))
        for priority in 3, 2, 1, 0:
            [got] = once_settled(lambda: consumer.receive(1, 30))
            self.assertEqual((str(priority), priority), (got.body.decode(), got.priority))
            consumer.ack(got)

    def test_lite_push_consumer_gets_its_lite_topic_in_order(self):
        inbox = Inbox()
        subscribe(self.started(LitePushConsumer(SERVER, LITE + "Readers", LITE, inbox)), "mine")
        self.send_lite(("other", "0"), ("mine", "1"), ("mine", "2"), ("mine", "3"))
        self.assertEqual([("mine", body) for body in "123"], [inbox.messages.get(timeout=SOON) for _ in range(3)])

    @unittest.skipIf("RMQ_LITE_ORACLE" in os.environ, "Apache 5.5.0 has no lite simple consumer")
    def test_lite_simple_consumer_gets_its_lite_topic_in_order(self):
        self.send_lite(("simple", "1"), ("simple", "2"))
        consumer = self.started(LiteSimpleConsumer(LITE, SERVER, LITE + "Readers", SOON))
        subscribe(consumer, "simple")
        for body in "12":
            [got] = once_settled(lambda: consumer.receive(1, 30))
            self.assertEqual(body, got.body.decode())
            consumer.ack(got)


if __name__ == "__main__":
    unittest.main(verbosity=2)
