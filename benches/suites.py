"""All loads by suite, in the order in which they run."""

from collections.abc import Sequence

from . import suite_background, suite_growth, suite_main, suite_more
from .lab import Load

SUITES = {"main": suite_main.LOADS, "more": suite_more.LOADS, "growth": suite_growth.LOADS, "background": suite_background.LOADS}
ALL = [load for loads in SUITES.values() for load in loads]
NAMES = ["all", *SUITES, *(load.name for load in ALL)]


def select(names: Sequence[str]) -> list[Load]:
    """Returns the loads that these suites and load names select."""
    return [load for suite, loads in SUITES.items() for load in loads if {"all", suite, load.name} & set(names)]
