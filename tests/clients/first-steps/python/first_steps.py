import os

import jpype
import jpype.imports

jpype.startJVM(classpath=[os.environ.get("ROCKETMQ_JARS", "jars") + "/*"])

from java.lang import String
from org.apache.rocketmq.client.consumer import DefaultLitePullConsumer
from org.apache.rocketmq.client.producer import DefaultMQProducer
from org.apache.rocketmq.common.message import Message

server = os.environ.get("NAMESRV_ADDR", "127.0.0.1:9876")

producer = DefaultMQProducer("shop")
producer.setNamesrvAddr(server)
producer.start()
producer.send(Message("sales", String("order 1").getBytes("UTF-8")))

consumer = DefaultLitePullConsumer("billing")
consumer.setNamesrvAddr(server)
consumer.subscribe("sales", "*")
consumer.start()
while not (messages := consumer.poll(1000)):
    pass
for message in messages:
    print("received", bytes(message.getBody()).decode())

consumer.shutdown()
producer.shutdown()
