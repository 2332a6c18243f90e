"""Counts the instructions of one send, one pull and one gRPC send with Callgrind, and compares them with recorded.json.

RMQ_LITE_BIN is a `release` build, and BUILD_TARGET its target if that is not the host's. UPDATE=1 records the counts.
STRICT=1 turns a skip into a failure.

The counts do not depend on the machine's load: the server has one Tokio worker and one request in flight, only that worker is
counted, and the cheapest of several batches is taken, which leaves out timers and first-use costs.
"""

import json
import os
import platform
import shutil
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from benches import grpc, remoting
from benches.system import FAILURES, Failure

from .callgrind import ProfiledServer
from .http2 import GrpcConnection

RECORD = Path(__file__).with_name("recorded.json")
MARGIN = 0.10
BATCHES, REQUESTS = 5, 100
# A send must not get slower with the number of messages that have its key.
EARLIER_WITH_KEY = 2_000
# The `code` field of a Status that is OK.
GRPC_OK = grpc.field(1, 20_000)


def per_request(server: ProfiledServer, request: Callable[[], object]) -> int:
    counts = []
    for _ in range(BATCHES):
        for _ in range(REQUESTS):
            request()
        counts.append(server.take_count())
    return round(min(counts) / REQUESTS)


def measure(binary: Path) -> dict[str, int]:
    fields = {"consumerGroup": "counted", "topic": "counted", "queueId": 0, "queueOffset": 0, "maxMsgNums": remoting.BATCH}
    fields |= {"sysFlag": 4, "commitOffset": 0, "suspendTimeoutMillis": 0, "subscription": "*", "subVersion": 0}
    send_frame, pull_frame = remoting.send_frame("counted"), remoting.frame(remoting.PULL, fields | {"expressionType": "TAG"})
    with (
        tempfile.TemporaryDirectory() as work,
        ProfiledServer(Path(work), binary) as server,
        remoting.Connection(server.broker) as connection,
        GrpcConnection(server.grpc, grpc.SEND) as grpc_connection,
    ):

        def pull() -> None:
            if len(list(remoting.records(connection.call(pull_frame).body))) != remoting.BATCH:
                raise Failure("a pull did not return a full batch")

        def grpc_send() -> None:
            if GRPC_OK not in (response := grpc_connection.call(grpc.send_request("counted"))):
                raise Failure(f"a gRPC send was rejected: {response!r}")

        requests = {"send": lambda: connection.call(send_frame), "pull": pull, "grpc-send": grpc_send}
        counts = {name: per_request(server, request) for name, request in requests.items()}
        keyed_frame = remoting.send_frame("counted", properties="KEYS\1shared\2")
        connection.pipeline([keyed_frame] * EARLIER_WITH_KEY)
        return counts | {"send-with-shared-key": per_request(server, lambda: connection.call(keyed_frame))}


def skip(reason: str) -> int:
    print(f"skipped: instruction counts, because {reason}")
    return int(os.environ.get("STRICT") == "1")


def main() -> int:
    if sys.platform != "linux":
        return skip("they need Linux")
    if missing := [tool for tool in ("valgrind", "vgdb") if not shutil.which(tool)]:
        return skip(f"{missing[0]} is missing")
    target = os.environ.get("BUILD_TARGET") or f"{platform.machine()}-unknown-linux-gnu"
    recorded, is_update = json.loads(RECORD.read_text()), os.environ.get("UPDATE") == "1"
    if target not in recorded and not is_update:
        return skip(f"none are recorded for {target}; UPDATE=1 records them")
    counts = measure(Path(os.environ["RMQ_LITE_BIN"]).absolute())
    if is_update:
        RECORD.write_text(json.dumps(recorded | {target: counts}, indent=2, sort_keys=True) + "\n")
        print(f"instructions: recorded {counts} for {target}")
        return 0
    changes = {name: count / recorded[target][name] - 1 for name, count in counts.items()}
    for name, change in changes.items():
        print(f"instructions: {name} {counts[name]:,}, recorded {recorded[target][name]:,} ({change:+.1%})")
    # A stale record that is too high would hide the next regression, so an improvement must be recorded too.
    if outside := [name for name, change in changes.items() if abs(change) > MARGIN]:
        print(f"failed: {', '.join(outside)} changed by more than {MARGIN:.0%}; if that is intended, record it with UPDATE=1")
    return int(bool(outside))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except FAILURES as error:
        sys.exit(f"failed: instruction counts: {error}")
