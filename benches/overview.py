"""Replays the requests of the console's Overview page (ui/overview.js), and creates the consumer groups that it lists."""

import json
import time

from . import remoting
from .generator import topic_name
from .servers import Api, RmqLite
from .system import Failure, cpu_us

TOPICS_PER_GROUP = QUEUES = 4
PREFIX = "load"
_PAGE = "page=true&own=true&skip=0&max=50"
TOPIC_LIST = f"topics?{_PAGE}&sort=name&descending=false"
GROUP_LIST = f"groups?{_PAGE}&sort=outstanding&descending=true"
REFRESH = ("overview?lists=false", TOPIC_LIST, GROUP_LIST, f"dead-letters?{_PAGE}&sort=open&descending=true")
# Requests that accompany every n-th refresh.
PERIODS = {"history": 5, "doctor": 10}


def join_groups(connection: remoting.Connection, groups: int) -> None:
    """Subscribes each group to four topics of its own, and commits offset 0 in every queue, so that every group has lag."""
    topics_by_group = {
        topic_name("group", group): [topic_name(PREFIX, group * TOPICS_PER_GROUP + index) for index in range(TOPICS_PER_GROUP)]
        for group in range(groups)
    }
    remoting.subscribe(connection, topics_by_group)
    commits = [
        remoting.frame(remoting.UPDATE_OFFSET, {"consumerGroup": group, "topic": topic, "queueId": queue, "commitOffset": 0})
        for group, topics in topics_by_group.items()
        for topic in topics
        for queue in range(QUEUES)
    ]
    connection.pipeline(commits)


def announced_interval_ms(events: Api) -> float:
    """Opens the page's event stream, and returns the refresh interval that its first event announces."""
    stream = events.open("GET", "events?changes=true")
    while line := stream.readline():
        if line.startswith(b"data:"):
            return float(json.loads(line.removeprefix(b"data:"))["pause_ms"])
    raise Failure("the event stream ended before its first event")


def replay(server: RmqLite, seconds: int) -> float:
    """Refreshes once a second, whatever interval the server announces. Returns the server's CPU µs during the refreshes."""
    began, total_us = time.monotonic(), 0.0
    with server.api() as api:
        # As the page does. It affects only the lists of topics and groups.
        api.headers["Cache-Control"] = "max-age=1"
        for second in range(seconds):
            before = cpu_us(server.pids)
            for path in (*REFRESH, *(path for path, period in PERIODS.items() if second % period == 0)):
                api.call("GET", path)
            total_us += cpu_us(server.pids) - before
            time.sleep(max(0, began + second + 1 - time.monotonic()))
    return total_us
