"""The lessons' snippets for rocketmq-python-client: lessons.py SNIPPET TOPIC GROUP. Reads the address from ROCKETMQ_ENDPOINTS."""
import itertools
import os
import sys
import threading
import time

from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, LitePushConsumer, Message,
                      MessageListener, Producer, PushConsumer, SimpleConsumer, TransactionChecker, TransactionResolution)
from rocketmq.v5.util import Misc

# Otherwise the client opens a UDP socket towards a public address to learn its own.
Misc._Misc__LOCAL_IP = "127.0.0.1"

server = ClientConfiguration(os.environ["ROCKETMQ_ENDPOINTS"], Credentials(), request_timeout=30)
# Simulates a database that all producers share.
booked = set()


def book(key):
    if key != "B":
        booked.add(key)
    return key in booked


class Books(TransactionChecker):
    def check(self, half):
        # snippet check
        if half.keys <= booked:  # in TransactionChecker.check
            return TransactionResolution.COMMIT
        return TransactionResolution.ROLLBACK
        # end


def send(snippet, producer, message, key):
    if snippet == "send":
        # snippet send
        producer.send(message)  # raises an exception on failure
        # end
    elif snippet == "send-again":
        # snippet send-again
        while True:
            time.sleep(0.2)
            try:
                return producer.send(message)
            except Exception as cause:
                print(cause)
        # end
    elif snippet == "send-by-key":
        # snippet send-by-key
        message.message_group = key
        producer.send(message)
        # end
    elif snippet == "transaction" and key == "C":
        book(key)
        producer.send(message, producer.begin_transaction())
    elif snippet == "transaction":
        # snippet transaction
        half = producer.begin_transaction()
        producer.send(message, half)
        half.commit() if book(key) else half.rollback()
        # end
    elif snippet == "delay-level":
        # snippet delay-level
        # gRPC has delivery times, not delay levels.
        message.delivery_timestamp = int(time.time()) + 60
        producer.send(message)
        # end
    elif snippet == "deliver-at":
        due = int(time.time()) + 60
        # snippet deliver-at
        message.delivery_timestamp = due  # in seconds
        producer.send(message)
        # end
    else:
        sys.exit(f"unknown snippet: {snippet}")


def produce(snippet, topic):
    producer = Producer(server, (topic,), Books())
    producer.startup()
    bodies = {"send-by-key": "111222333444", "send-again": itertools.count(1)}.get(snippet, "111")
    for key, body in zip(itertools.cycle("ABC"), bodies):
        message = Message()
        message.topic, message.keys, message.body = topic, key, str(body).encode()
        send(snippet, producer, message, key)


def handle(message):
    return message.body != b"bad"


class Listener(MessageListener):
    def consume(self, message):
        # snippet consume
        if handle(message):  # in MessageListener.consume
            return ConsumeResult.SUCCESS
        return ConsumeResult.FAILURE
        # end


def consume(snippet, topics, group, member="cache-1"):
    if snippet == "broadcast":
        # snippet broadcast
        # gRPC has no broadcasting: use one group per consumer.
        group = f"{group}-{member}"
        # end
    # snippet orderly
    # Needs an orderly group: mqadmin updateSubGroup -o true.
    PushConsumer(server, group, Listener(), topics).startup()
    # end


def pop(topics, group):
    consumer = SimpleConsumer(server, group, topics, 5)
    consumer.startup()

    def handle(message):
        # snippet extend
        consumer.change_invisible_duration(message, 120)
        # end

    while True:
        # snippet pop
        for message in consumer.receive(1, 60) or []:
            handle(message)
            consumer.ack(message)
        # end


def types(topic, parent, group):
    producer = Producer(server, (topic, parent))
    producer.startup()
    message = Message()
    message.topic, message.body = topic, b"alert"
    # snippet send-priority
    message.priority = 2
    producer.send(message)
    # end
    message = Message()
    message.topic, message.body = parent, b"hello"
    # snippet send-lite
    message.lite_topic = "ann"
    producer.send(message)
    # end
    consumer = LitePushConsumer(server, group, parent, Listener())
    consumer.startup()
    # snippet subscribe-lite
    # A LitePushConsumer, bound to the parent.
    consumer.subscribe_lite("ann")
    # end


def main(snippet, topic, group):
    if snippet == "types":
        types(*topic.split(","), group)
    elif snippet == "pop":
        pop({topic: FilterExpression()}, group)
    elif snippet in ("consume", "orderly", "broadcast"):
        consume(snippet, {topic: FilterExpression()}, group)
    else:
        produce(snippet, topic)
    threading.Event().wait()


main(*sys.argv[1:])
