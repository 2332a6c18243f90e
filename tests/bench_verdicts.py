"""The benchmark calls a goal met or missed only if it has measured what the goal needs."""

import unittest

from benches.results import FLOOR, PERSISTENT, Outcome
from benches.rows import Row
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

    def test_rounds_without_apache_count_only_against_the_floor(self):
        costs = {PERSISTENT: [10, *range(20, 32)], FLOOR: [10] * 13, "A": [60]}
        samples = {name: [{"cpu_us": cost} for cost in values] for name, values in costs.items()}
        [line] = comparison_lines(ROW, Outcome(samples), ["A"])
        self.assertEqual(line[2:7], ["10.0", "60.0", "6.00", "floor 10.0", "2.50 [2.20–2.80]"])
