"""Fields of the HTTP interface. ``/api/v1/openapi.json`` of a running server says more about each."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Literal, NotRequired, TypedDict

Span = str | float | timedelta  # a number is seconds
Body = str | bytes | bytearray | Mapping[str, Any] | Sequence[Any]
GroupState = Literal["pending", "in_flight", "consumed", "filtered", "skipped", "retrying", "dead", "unknown"]
State = Literal["stored", "delivered", "retried", "rolled_back", GroupState]
Next = Literal["delayed", "retry", "check", "any"]


class Wanted(TypedDict, total=False):
    """Which messages of a topic are meant: those for which all of this holds."""

    tag: str
    key: str | int  # one of its keys, or its id
    property: Mapping[str, str | float | bool]
    body_contains: str | int
    since: str  # the cursor of earlier messages: only newer ones
    timeout: Span  # in real time; 5 s unless told


class AwaitRequest(Wanted, total=False):
    group: str  # whose `state` counts; any group's unless told
    state: State  # "stored" unless told
    count: int  # 1 unless told


class Order(TypedDict, total=False):
    """Messages with the same value of ``by`` are in one queue and ascend."""

    by: str  # "key", "sharding_key" or "property:NAME"
    ascending_by: str  # "queue_offset", unless it is "property:NAME" of a number


class ExpectRequest(Wanted, total=False):
    count: int
    min: int
    max: int
    none: bool
    order: Order
    unique: Literal["key", "body"]
    settle: Span  # for how long no further message may come; 200 ms unless told


class IdleRequest(TypedDict, total=False):
    group: str
    topic: str  # only groups that read it
    retries: Literal["wait", "ignore"]  # "wait" unless told
    delayed: Literal["wait", "ignore"]  # "ignore" unless told
    timeout: Span


class NewMessage(TypedDict, total=False):
    tag: str
    key: str | int
    keys: Sequence[str | int] | str | int
    properties: Mapping[str, str | float | bool]
    delay: Span
    deliver_at: str | datetime
    queue_id: int
    sharding_key: str  # messages with the same one are in one queue
    transaction: Literal["commit", "rollback", "pending"]


class SentMessage(TypedDict):
    id: str
    topic: str
    queue_offset: int


class StateInGroup(TypedDict):
    group: str
    state: GroupState


class Message(TypedDict):
    id: str
    offset_id: str
    topic: str
    queue_id: int
    queue_offset: int
    born_ms: int
    stored_ms: int
    tag: str | None
    keys: list[str]
    properties: dict[str, str]
    body: str
    body_encoding: Literal["text", "base64"]
    body_truncated: NotRequired[bool]
    reconsume_times: int
    state: State  # in the requested group, or else the worst in any group
    groups: list[StateInGroup]  # the worst first


class ResetRequest(TypedDict, total=False):
    seed: bool  # False: an empty server instead of the seed
    keep: list[Literal["topics", "groups", "faults", "clock"]]


class ClockState(TypedDict, total=False):
    """What the clock shows, and what happened on the way there."""

    now_ms: int
    skew_ms: int  # how far it was moved
    stops: int
    deliveries: int
    checks: int
    unanswered: list[dict[str, Any]]  # what consumers have not finished, by group and topic
    scheduled: dict[str, int]  # after a reset: delayed, half and unacknowledged messages, which keep their due time


class FaultAt(TypedDict, total=False):
    request: str  # such as "SEND_MESSAGE"
    topic: str
    group: str
    client_id: str
    queue_id: int


class FaultWhen(TypedDict, total=False):
    nth: int
    every: int
    times: int
    probability: float
    seed: int


class FaultThen(TypedDict, total=False):
    """What happens: one of these, and ``remark`` beside ``code``."""

    code: str  # such as "SYSTEM_BUSY"
    remark: str
    delay: Span
    close: Literal["before", "after"]
    no_answer: bool
    duplicate: int
    lose: bool
    disk_full: bool
    rebalance: bool
    cut_replication: bool


class Rule(TypedDict, total=False):
    at: FaultAt
    when: FaultWhen
    then: FaultThen


class Fault(Rule):
    name: str
    hits: int


Faults = list[Fault]


class Finding(TypedDict):
    id: str
    severity: Literal["error", "warning", "note"]
    subject: str
    detail: str
    remedy: str
    docs: str
    evidence: dict[str, Any]
