"""Runs loads: starts their servers, alternates between them in rounds, and records samples and failures."""

import contextlib
import functools
import json
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from .apache import Apache, Setup
from .generator import Generator
from .profiler import Profile, sampling
from .results import (
    EPHEMERAL,
    FLOOR,
    GRPC_FLOOR,
    GRPC_STORE_FLOOR,
    LOG_FLOOR,
    RELAY,
    STORE_FLOOR,
    STORE_RELAY,
    STORES,
    Figures,
    Outcome,
    apache_name,
    number,
)
from .rows import GrowthRow, Row
from .servers import Floor, RmqLite, Server
from .system import FAILURES, Failure, Word, await_quiet, compiler_cpu_us, cpu_us, log, run

type Starter[S: Server] = Callable[[], contextlib.AbstractContextManager[S]]

QUICK_DIVISOR = 50
# How often rmq-lite and the floors repeat their rounds without Apache.
FLOOR_REPEATS = 3
# A JVM is warm when its compilers take at most this share of its CPU time in two turns in a row.
COMPILING_SHARE_MAX = 0.05
# The gRPC latency needs the most turns, because each has only 500 messages.
WARM_UP_TURNS_MAX = 150
# The program in tools/bench and the arguments of each floor.
FLOOR_COMMANDS = {
    FLOOR: ["floor"],
    LOG_FLOOR: ["floor", "0", "1024", "log"],
    STORE_FLOOR: ["floor", "--store", "store"],
    RELAY: ["floor", "--relay"],
    STORE_RELAY: ["floor", "--relay", "--store", "store"],
    GRPC_FLOOR: ["grpc_floor"],
    GRPC_STORE_FLOOR: ["grpc_floor", "--store", "store"],
}


@dataclass(frozen=True)
class Load:
    name: str
    measure: Callable[[Lab], None]
    rows: Sequence[Row | GrowthRow]
    # The Apache servers that `Lab.apaches` provides to this load.
    apache: Setup | None = None


@dataclass
class Lab:
    work: Path
    binary: Path
    tools: Path
    baseline: Callable[[], Path]
    versions: Sequence[str]
    rounds: int
    quick: bool
    wants_profiles: bool = False
    outcome: Outcome = field(default_factory=Outcome)
    _setup: Setup | None = None
    _running: dict[str, Apache] = field(default_factory=dict)
    # Whether the current load has called `profiled`.
    _has_profile: bool = False
    # Set only during `profile_turn`.
    _profile: Profile | None = None

    @functools.cached_property
    def generator(self) -> Generator:
        return Generator(self.binary, self.tools, seconds=0.3 if self.quick else 1.5)

    def queue_files(self) -> Figures:
        """Returns the cost of the files of 10,000 topics × 8 queues without a broker. Measuring it can take minutes."""
        command: list[Word] = [self.tools / "queue_files", self.work / "queue-files", self.size(10_000)]
        return dict(json.loads(run(command, limit=600)))

    def size(self, full: int) -> int:
        return max(2, full // QUICK_DIVISOR) if self.quick else full

    def run(self, load: Load) -> Outcome:
        began, self.outcome, self._has_profile = time.monotonic(), Outcome(is_quick=self.quick), False
        if load.apache != self._setup:
            self.close()
            self._setup = load.apache
        with self.attempt("the load"):
            load.measure(self)
        if self.outcome.failures:
            # The next load must not inherit a broken server.
            self.close()
        self.outcome.seconds = round(time.monotonic() - began, 1)
        return self.outcome

    def close(self) -> None:
        while self._running:
            self._running.popitem()[1].close()

    @contextlib.contextmanager
    def attempt(self, name: str, failures: list[str] | None = None) -> Iterator[None]:
        """Records a failure instead of raising it, by default in `Outcome.failures`."""
        try:
            yield
        except FAILURES as error:
            failure = f"{name}: {' '.join(str(error).split()) or type(error).__name__}"
            (self.outcome.failures if failures is None else failures).append(failure)
            log(f"  FAILED: {failure}")

    def record(self, name: str, figures: Figures) -> None:
        self.outcome.samples.setdefault(name, []).append({key: round(value, 4) for key, value in figures.items()})
        log(f"  {name}: " + ", ".join(f"{key} {number(value)}" for key, value in list(figures.items())[:4]))

    def alternate(self, turns: Mapping[str, Callable[[], Figures]], rounds: int | None = None, limit: float = 600) -> None:
        """Runs each turn once per round, reversing the order each round. Starts no round after `limit` seconds."""
        order, deadline = list(turns), time.monotonic() + limit
        for _ in range(rounds or self.rounds):
            succeeded = []
            for name in order:
                with self.attempt(name):
                    self.record(name, turns[name]())
                    succeeded.append(name)
            order = succeeded[::-1]
            if time.monotonic() > deadline:
                break
        for name in order:
            self.profile_turn(name, turns[name])

    def profile_turn(self, name: str, turn: Callable[[], object]) -> None:
        """With `--profile`, repeats a turn of rmq-lite under perf. That slows the server, so the turn's figures are discarded."""
        if self.wants_profiles and self._has_profile and name in STORES:
            profile = self._profile = self.outcome.profiles.setdefault(name, Profile())
            with self.attempt(f"the profile of {name}", self.outcome.profile_failures):
                turn()
                if not profile.samples:
                    raise Failure("perf recorded no samples of the server")
            self._profile = None

    def profiled[T](self, server: Server, work: Callable[[], T]) -> T:
        """Does the part of a turn that its figures are about; in a `profile_turn`, perf samples the server meanwhile."""
        self._has_profile = True
        with sampling(server.pids, self._profile) if self._profile else contextlib.nullcontext():
            return work()

    def compare[S: Server](
        self,
        starters: Mapping[str, Starter[S]],
        turn: Callable[[S], Figures],
        prepare: Callable[[S], object] = lambda _: None,
        warm_up: bool = True,
    ) -> None:
        """Starts and prepares all servers, discards one turn of each (more of a JVM), and then alternates between them."""
        with contextlib.ExitStack() as stack:
            turns = {}
            for name, start in starters.items():
                with self.attempt(name):
                    server = stack.enter_context(start())
                    prepare(server)
                    if warm_up and server.is_jvm and not self.quick:
                        self.warm_up_jvm(name, server, turn)
                    elif warm_up:
                        turn(server)
                    await_quiet(server.pids, limit=15)
                    turns[name] = functools.partial(turn, server)
            self.alternate(turns)

    def warm_up_jvm[S: Server](self, name: str, server: S, turn: Callable[[S], Figures]) -> None:
        """Repeats a turn until the JVM has compiled its code. Before that, a turn can cost three times as much."""
        shares: list[float] = []
        while len(shares) < 2 or max(shares[-2:]) > COMPILING_SHARE_MAX:
            if len(shares) == WARM_UP_TURNS_MAX:
                raise Failure(f"the JVM was still compiling after {WARM_UP_TURNS_MAX} turns")
            compiling, total = compiler_cpu_us(server.pids), cpu_us(server.pids)
            turn(server)
            shares.append((compiler_cpu_us(server.pids) - compiling) / (cpu_us(server.pids) - total))
        log(f"  {name} compiled for " + ", ".join(f"{share:.0%}" for share in shares) + " of its discarded turns")

    def compare_with_floors(
        self,
        floors: Mapping[str, Starter[Server]],
        turn: Callable[[Server], Figures],
        prepare: Callable[[Server], object] = lambda _: None,
    ) -> None:
        """Compares both stores with Apache and with floors, and then several times with the floors alone, in new processes.

        rmq-lite differs from a floor by little more than one turn or one process does from the next.
        """
        self.compare({**self.stores(), **self.apaches(), **floors}, turn, prepare)
        for _ in range(0 if self.quick else FLOOR_REPEATS):
            # After a failure, the samples of one round would no longer have the same index.
            if not self.outcome.failures:
                self.compare({**self.stores(), **floors}, turn, prepare)

    def compare_fresh[S: Server](
        self, starters: Mapping[str, Starter[S]], turn: Callable[[S], Figures], limit: float = 600
    ) -> None:
        """Alternates between the servers, with a newly started one for each turn."""

        def fresh_turn(start: Starter[S]) -> Figures:
            with start() as server:
                return turn(server)

        self.alternate({name: functools.partial(fresh_turn, start) for name, start in starters.items()}, limit=limit)

    def stores(self, *flags: Word) -> dict[str, Callable[[], RmqLite]]:
        return {store: functools.partial(RmqLite, self.work, self.binary, store == EPHEMERAL, flags) for store in STORES}

    def floors(self, *names: str) -> dict[str, Starter[Server]]:
        def starter(program: str, *arguments: str) -> Starter[Server]:
            return functools.partial(Floor, self.work, self.tools / program, *arguments)

        return {name: starter(*FLOOR_COMMANDS[name]) for name in names}

    def apaches(self) -> dict[str, Starter[Server]]:
        """Returns warmed-up servers that keep running after the load."""
        return {apache_name(version): functools.partial(self._warm_apache, version) for version in self.versions}

    def fresh_apaches(self, setup: Setup) -> dict[str, Callable[[], Apache]]:
        return {apache_name(version): functools.partial(Apache, self.work, version, setup) for version in self.versions}

    def _warm_apache(self, version: str) -> contextlib.nullcontext[Apache]:
        assert self._setup, "the load declares no Apache setup"
        if version not in self._running:
            log(f"  starting and warming up Apache {version}")
            server = self._running[version] = Apache(self.work, version, self._setup).__enter__()
            if self._setup.proxy:
                self.generator.create_grpc_topics(server)
                self.generator.grpc_send(server, "grpc-send", 64, self.size(100_000))
            else:
                self.generator.fill(server, self.size(300_000), "--topic", "warm-up", "--size", 256)
        return contextlib.nullcontext(self._running[version])
