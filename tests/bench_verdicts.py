"""The benchmark calls a goal met or missed only if it has measured what the goal needs."""

import itertools
import unittest
from pathlib import Path
from unittest import mock

from benches import chart
from benches.lab import WARM_UP_TURNS_MAX, Lab
from benches.results import FLOOR, PERSISTENT, Outcome, Results
from benches.rows import Row
from benches.system import Failure
from benches.table import comparison_lines

ROW = Row("Send", "cpu_us", advantage=6, references=(FLOOR,), within=1.1, only=PERSISTENT)


def verdict(costs, apaches=("A", "B"), failures=()):
    samples = {name: [{"cpu_us": cost}] for name, cost in {PERSISTENT: 10, FLOOR: 5, **costs}.items()}
    [line] = comparison_lines(ROW, Outcome(samples, list(failures)), list(apaches))
    return line[-1]


class Verdicts(unittest.TestCase):
    def test_an_advantage_must_hold_against_every_release(self):
        self.assertEqual(verdict({"A": 60, "B": 60}), "met")
        self.assertEqual(verdict({"A": 60, "B": 59}), "met only against A")
        self.assertEqual(verdict({"A": 59, "B": 59}), "missed")

    def test_without_apache_only_the_floor_can_decide(self):
        self.assertEqual(verdict({}, apaches=()), "not compared")
        self.assertEqual(verdict({FLOOR: 10}, apaches=()), "met")

    def test_a_failed_server_leaves_no_verdict(self):
        self.assertEqual(verdict({"A": 60}, failures=["B: did not start"]), "incomplete")
        self.assertEqual(verdict({"A": 60, "B": 60}, failures=["B: ended in round 2"]), "incomplete")

    def test_a_failed_server_leaves_no_chart(self):
        outcome = Outcome({name: [{"cpu_us": cost}] for name, cost in {PERSISTENT: 10, "A": 70, "B": 60}.items()})
        results = Results("", ["A", "B"], {"send": outcome})
        self.assertIn(">6.0×<", chart.svg(results))
        del outcome.samples["B"]
        outcome.failures.append("B: did not start")
        with self.assertRaisesRegex(Failure, "'send' failed on B: did not start"):
            chart.svg(results)

    def test_rounds_without_apache_count_only_against_the_floor(self):
        costs = {PERSISTENT: [10, *range(20, 32)], FLOOR: [10] * 13, "A": [60]}
        samples = {name: [{"cpu_us": cost} for cost in values] for name, values in costs.items()}
        [line] = comparison_lines(ROW, Outcome(samples), ["A"])
        self.assertEqual(line[2:7], ["10.0", "60.0", "6.00", "floor 10.0", "2.50 [2.20–2.80]"])


class WarmUp(unittest.TestCase):
    def turns_until_warm(self, compiling_percents):
        percents, spent = iter(compiling_percents), []
        lab = Lab(Path(), Path(), Path(), Path, [], rounds=1, quick=False)
        clocks = {"compiler_cpu_us": lambda _: sum(spent), "cpu_us": lambda _: 100 * len(spent), "log": lambda _: None}
        with mock.patch.multiple("benches.lab", **clocks):
            lab.warm_up_jvm("A", mock.Mock(), lambda _: spent.append(next(percents)))
        return len(spent)

    def test_a_jvm_is_warm_after_two_quiet_turns_in_a_row(self):
        self.assertEqual(self.turns_until_warm([40, 4, 7, 5, 2, 1]), 5)

    def test_a_jvm_that_keeps_compiling_is_not_measured(self):
        with self.assertRaisesRegex(Failure, f"still compiling after {WARM_UP_TURNS_MAX} turns"):
            self.turns_until_warm(itertools.repeat(6))
