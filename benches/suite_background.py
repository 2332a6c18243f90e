"""The suite `background`: how the cost of saving and replicating grows with the tests that a server has seen.

That work follows a request by up to three seconds, so the suite `growth` leaves most of it out.
"""

import functools
import time

from . import remoting, shared_server
from .servers import Api
from .suite_growth import Scenario, load
from .system import Word, anonymous_kib, cpu_us

SETUPS: dict[str, tuple[str, list[Word]]] = {
    "master": ("alone", []),
    "slave": ("with a slave", ["--slave"]),
    "raft": ("in a Raft group", ["--raft", 3]),
}
# Two of a slave's copies.
SECONDS = 6
# Messages per second. Idle comes first, because changes cause work afterwards.
RATES = {"Stay idle": 0, "Send and commit 20 messages a second": 20}
TEARDOWN = "Create, use and delete a topic and a group"
TEARDOWNS = 200


def steady(setup: str, run: Scenario) -> None:
    server, seconds = run.server, run.lab.size(SECONDS)
    leader = remoting.route(server.namesrv, "TBW102")[0]
    for number in range(run.size):
        with remoting.Connection(leader) as connection:
            shared_server.send_and_consume(connection, number)
    time.sleep(seconds)
    queue = {"consumerGroup": "test-0", "topic": "test-0", "queueId": 0}
    with remoting.Connection(leader) as connection:
        for operation, rate in RATES.items():
            began, before = time.monotonic(), cpu_us(server.pids)
            for number in range(seconds * rate):
                time.sleep(max(0, began + number / rate - time.monotonic()))
                offset = int(connection.call(remoting.send_frame("test-0", number)).fields["queueOffset"])
                connection.call(remoting.frame(remoting.UPDATE_OFFSET, queue | {"commitOffset": offset + 1}))
            time.sleep(max(0, began + seconds - time.monotonic()))
            run.record(f"{operation} {setup}", (cpu_us(server.pids) - before) / seconds, anonymous_kib(server.pids))
    api, count, before = Api(server.web), run.lab.size(TEARDOWNS), cpu_us(server.pids)
    for number in range(run.size, run.size + count):
        with remoting.Connection(leader) as connection:
            connection.call(remoting.send_frame(f"test-{number}", number))
            remoting.pop_and_acknowledge(connection, f"test-{number}", f"test-{number}", 1)
        api.call("DELETE", f"topics/test-{number}")
        api.call("DELETE", f"groups/test-{number}")
    api.close()
    run.record(f"{TEARDOWN} {setup}", (cpu_us(server.pids) - before) / count, anonymous_kib(server.pids))


LOADS = [
    load(
        name,
        functools.partial(steady, setup),
        200,
        "earlier tests",
        {f"{operation} {setup}": "second" for operation in RATES} | {f"{TEARDOWN} {setup}": "test"},
        flags,
    )
    for name, (setup, flags) in SETUPS.items()
]
