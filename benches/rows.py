"""Describes a load's rows in the table: which figure each shows, what it is compared with, and its goal."""

import statistics
from dataclasses import dataclass

from .results import EPHEMERAL, Outcome, ratios


@dataclass(frozen=True)
class Row:
    """A row is shown once for each store. It meets its goal if it meets any one of the bounds."""

    label: str
    figure: str
    # Lower bound of the advantage over Apache, and a higher one for `--ephemeral`.
    advantage: float | None = None
    ephemeral_advantage: float | None = None
    # Servers other than Apache to show, and an upper bound of rmq-lite ÷ the first of them.
    references: tuple[str, ...] = ()
    within: float | None = None
    # Bounds of the figure itself.
    at_most: float | None = None
    at_least: float | None = None
    higher_is_better: bool = False
    # False for figures whose ratio to Apache's would mean nothing, such as those that are ratios themselves.
    compared: bool = True
    # Shows the row for this store alone.
    only: str | None = None

    def advantage_goal(self, store: str) -> float | None:
        return self.ephemeral_advantage or self.advantage if store == EPHEMERAL else self.advantage

    def advantages(self, outcome: Outcome, store: str, apache: str) -> list[float]:
        if not self.compared:
            return []
        ours, theirs = outcome.values(store, self.figure), outcome.values(apache, self.figure)
        if self.references:
            # The later rounds ran without Apache.
            ours = ours[: len(theirs)]
        return ratios(ours, theirs) if self.higher_is_better else ratios(theirs, ours)

    def least_advantage(self, outcome: Outcome, server: str, apaches: list[str]) -> float | None:
        """Returns the median advantage over the better Apache release, if all releases were measured."""
        by_release = [self.advantages(outcome, server, apache) for apache in apaches]
        return min(map(statistics.median, by_release)) if by_release and all(by_release) else None

    def reference_ratios(self, outcome: Outcome, store: str, reference: str) -> list[float]:
        return ratios(outcome.values(store, self.figure), outcome.values(reference, self.figure))

    def goal(self, store: str) -> str:
        bounds = []
        if advantage := self.advantage_goal(store):
            bounds.append(f"advantage ≥ {advantage:g}")
        if self.within:
            bounds.append(f"≤ {self.within:g} × {self.references[0]}")
        if self.at_most:
            bounds.append(f"≤ {self.at_most:,g}")
        if self.at_least:
            bounds.append(f"≥ {self.at_least:,g}")
        return ", or ".join(bounds)

    def verdict(self, outcome: Outcome, store: str, apaches: list[str]) -> str:
        """Compares medians with the goal. An advantage must hold against every Apache release of the run."""
        if not self.goal(store):
            return ""
        if outcome.is_quick:
            return "not compared"
        median = statistics.median(outcome.values(store, self.figure))
        checks, beaten, is_complete = [], [], True
        if self.at_most:
            checks.append(median <= self.at_most)
        if self.at_least:
            checks.append(median >= self.at_least)
        if self.within and (values := self.reference_ratios(outcome, store, self.references[0])):
            checks.append(statistics.median(values) <= self.within)
        if goal := self.advantage_goal(store):
            measured = {name: values for name in apaches if (values := self.advantages(outcome, store, name))}
            beaten = [name for name, values in measured.items() if statistics.median(values) >= goal]
            is_complete = bool(apaches) and list(measured) == apaches
            checks.append(is_complete and beaten == apaches)
        if any(checks):
            return "met"
        if not is_complete:
            return "not compared"
        if beaten:
            return f"met only against {', '.join(beaten)}"
        return "missed" if checks else "not compared"


@dataclass(frozen=True)
class GrowthRow:
    """An operation of the growth suite. `unit` is what its CPU time is divided by, and `scaled` is what `size` counts."""

    label: str
    unit: str
    scaled: str
