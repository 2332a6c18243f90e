"""The samples of a run, their JSON file, and the statistics that the table and the chart show."""

import json
import statistics
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from .profiler import Profile

Figures = dict[str, float]

# Names under which samples are stored.
PERSISTENT, EPHEMERAL = STORES = ("persistent", "ephemeral")
FLOOR, LOG_FLOOR, GRPC_FLOOR, COPY = "floor", "floor with a log", "gRPC floor", "file copy"
STORE_FLOOR, GRPC_STORE_FLOOR = "floor with a store", "gRPC floor with a store"
SAME_LOG_FLOOR = "floor with rmq-lite's log"
RELAY, STORE_RELAY = "relay", "relay with a store"
REPLICATED_FLOOR = "replicated floor"
QUEUE_FILES, FRESH_COPY, FLUSHED_COPY = "queue files alone", "copy into fresh pages", "flushed copy"
FLUSHES, SENDS = "flushes alone", "sends alone"
BASELINE, BASELINE_PERSISTENT = "baseline", "persistent baseline"

# From this many rounds on, the range says more about disturbances than about a ratio.
QUARTILES_FROM = 12


def apache_name(version: str) -> str:
    return f"Apache {version}"


@dataclass
class Outcome:
    """The result of one load: each server's figures in each round."""

    samples: dict[str, list[Figures]] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)
    seconds: float = 0
    # Measured with `--quick`, so the figures say nothing about the goals.
    is_quick: bool = False
    # By store.
    profiles: dict[str, Profile] = field(default_factory=dict)
    # Apart from `failures`, because the measured figures stay valid.
    profile_failures: list[str] = field(default_factory=list)
    # The description of the run that measured this load, if that is not the last one.
    earlier_run: str | None = None

    def values(self, server: str, figure: str) -> list[float]:
        return [sample[figure] for sample in self.samples.get(server, []) if figure in sample]


@dataclass
class Results:
    description: str
    apache: list[str]
    loads: dict[str, Outcome] = field(default_factory=dict)

    def save(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        temporary = path.with_suffix(".tmp")
        temporary.write_text(json.dumps(asdict(self), indent=1, ensure_ascii=False) + "\n")
        temporary.replace(path)

    def keep_loads_of(self, earlier: Results) -> None:
        # Verdicts and the chart need every release that the kept loads were compared with.
        self.apache = list(dict.fromkeys(earlier.apache + self.apache))
        for name, outcome in earlier.loads.items():
            self.loads[name] = replace(outcome, earlier_run=outcome.earlier_run or earlier.description)

    @classmethod
    def read(cls, path: Path) -> Results:
        saved = json.loads(path.read_text())
        loads = {}
        for name, load in saved["loads"].items():
            profiles = {store: Profile(**counts) for store, counts in load.pop("profiles", {}).items()}
            loads[name] = Outcome(**load, profiles=profiles)
        return cls(saved["description"], saved["apache"], loads)


def ratios(numerators: list[float], denominators: list[float]) -> list[float]:
    """Divides within each round. A side that was measured only once is compared with every round of the other."""
    if len(numerators) == 1:
        numerators = numerators * len(denominators)
    if len(denominators) == 1:
        denominators = denominators * len(numerators)
    return [a / b for a, b in zip(numerators, denominators, strict=False) if b > 0]


def number(value: float) -> str:
    size = abs(value)
    return f"{value:,.{0 if size >= 100 else 1 if size >= 10 else 2 if size >= 0.1 else 3}f}"


def summary(values: list[float]) -> str:
    """Formats the median and the range."""
    if not values:
        return "–"
    median, low, high = number(statistics.median(values)), number(min(values)), number(max(values))
    return median if low == high else f"{median} ({low}–{high})"


def middle_half(values: list[float]) -> str:
    """Formats the median and, in brackets, the quartiles; for few values, the range."""
    if len(values) < QUARTILES_FROM:
        return summary(values)
    low, median, high = map(number, statistics.quantiles(values, method="inclusive"))
    return f"{median} [{low}–{high}]"
