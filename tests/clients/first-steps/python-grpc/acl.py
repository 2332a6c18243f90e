"""The 5.x client for Python against a secured server: rmq-lite run --acl ../../acl.yml -- python acl.py"""
import os
import unittest

from rocketmq import ClientConfiguration, Credentials, FilterExpression, Producer, SimpleConsumer

from features import SOON, message


def signed(user, secret):
    return ClientConfiguration(os.environ["ROCKETMQ_ENDPOINTS"], Credentials(user, secret))


class Acl(unittest.TestCase):
    def started(self, client):
        client.startup()
        self.addCleanup(client.shutdown)
        return client

    def test_pub_and_sub_are_enough(self):
        topic = "SecuredPython"
        self.started(Producer(signed("producer", "producer-secret"), (topic,))).send(message(topic, "allowed"))
        consumer = self.started(SimpleConsumer(signed("consumer", "consumer-secret"), topic, {topic: FilterExpression()}, SOON))
        consumer.change_invisible_duration(consumer.receive(1, 30)[0], 1)
        again = consumer.receive(1, 30)[0]
        self.assertEqual(b"allowed", again.body)
        consumer.ack(again)

    def test_denials(self):
        for user, secret, topic, remark in [
            ("producer", "wrong", "SecuredPython", "check signature failed."),
            ("stranger", "secret", "SecuredPython", "User:stranger is not found."),
            ("producer", "producer-secret", "Payroll",
             "User:producer has no permission to access Topic:Payroll from 127.0.0.1, no matched policies."),
        ]:
            with self.subTest(remark):
                # The client raises an error of its own, and only logs the server's.
                with self.assertLogs("rocketmq-python-client") as log, self.assertRaisesRegex(Exception, "failed to fetch"):
                    self.started(Producer(signed(user, secret), (topic,))).send(message(topic, "denied"))
                self.assertIn("40100, " + remark, "\n".join(log.output))


if __name__ == "__main__":
    unittest.main(verbosity=2)
