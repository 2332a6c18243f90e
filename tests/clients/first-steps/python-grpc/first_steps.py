from rocketmq.v5.util import Misc

# Otherwise the client opens a UDP socket towards a public address to learn its own.
Misc._Misc__LOCAL_IP = "127.0.0.1"

# docs/clients.md shows the rest of this file.
import os
import threading

from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, Message, MessageListener,
                      Producer, PushConsumer)

server = ClientConfiguration(os.environ.get("ROCKETMQ_ENDPOINTS", "127.0.0.1:8081"), Credentials())
received = threading.Event()


class Billing(MessageListener):
    def consume(self, message):
        print("received", message.body.decode(), flush=True)
        received.set()
        return ConsumeResult.SUCCESS


consumer = PushConsumer(server, "billing", Billing(), {"sales": FilterExpression()})
consumer.startup()

producer = Producer(server, ("sales",))
producer.startup()
message = Message()
message.topic = "sales"
message.body = b"order 1"
producer.send(message)

received.wait()
producer.shutdown()
consumer.shutdown()
