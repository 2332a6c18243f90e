"""The benchmark calls a goal met or missed only if it has measured what the goal needs."""

import contextlib
import itertools
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from benches import chart, table
from benches.lab import WARM_UP_TURNS_MAX, Lab, Load
from benches.profiler import Profile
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

    def test_a_bar_far_beyond_the_goals_is_cut_and_keeps_its_value(self):
        def drawn(apache_cost):
            outcome = Outcome({PERSISTENT: [{"cpu_us": 1}], "A": [{"cpu_us": apache_cost}]})
            return chart.svg(Results("", ["A"], {"send": outcome}))

        far = drawn(90)
        self.assertIn(">90.0×<", far)
        self.assertIn(f'width="{chart.RIGHT - chart.LEFT}.0"', far)
        self.assertIn(">15×<", far)
        self.assertNotIn(">30×<", far)
        self.assertIn('class="cut"', far)
        self.assertNotIn('class="cut"', drawn(15))

    def test_a_quick_run_leaves_no_verdict_and_no_chart(self):
        def measure(lab):
            for name, cost in {PERSISTENT: 10, "A": 700}.items():
                lab.record(name, {"cpu_us": cost})

        with mock.patch("benches.lab.log"):
            outcome = Lab(Path(), Path(), Path(), Path, [], rounds=1, quick=True).run(Load("send", measure, []))
        [line] = comparison_lines(ROW, outcome, ["A"])
        self.assertEqual(line[-1], "not compared")
        with self.assertRaisesRegex(Failure, "'send' ran with `--quick`"):
            chart.svg(Results("", ["A"], {"send": outcome}))

    def test_rounds_without_apache_count_only_against_the_floor(self):
        costs = {PERSISTENT: [10, *range(20, 32)], FLOOR: [10] * 13, "A": [60]}
        samples = {name: [{"cpu_us": cost} for cost in values] for name, values in costs.items()}
        [line] = comparison_lines(ROW, Outcome(samples), ["A"])
        self.assertEqual(line[2:7], ["10.0", "60.0", "6.00", "floor 10.0", "2.50 [2.20–2.80]"])


class Update(unittest.TestCase):
    def test_a_kept_load_names_the_run_that_measured_it(self):
        results = Results("Monday", [], {"send": Outcome(), "pull": Outcome(), "raft": Outcome()})
        for day, repeated in ("Tuesday", "pull"), ("Friday", "start"):
            earlier, results = results, Results(day, [])
            results.keep_loads_of(earlier)
            results.loads[repeated] = Outcome()
        notes = [line for line in table.markdown(results).splitlines() if line.startswith("- ")]
        self.assertEqual(notes, ["- `send`, `raft`: from the run of Monday", "- `pull`: from the run of Tuesday"])

    def test_fewer_apache_releases_change_no_kept_verdict_and_give_no_bar(self):
        def outcome(**costs):
            return Outcome({name: [{"cpu_us": cost}] for name, cost in {PERSISTENT: 10, **costs}.items()})

        results = Results("Tuesday", ["A"])
        results.keep_loads_of(Results("Monday", ["A", "B"], {"send": outcome(A=130, B=110)}))
        results.loads["pull"] = outcome(A=200)
        self.assertIn("| met only against A |", table.markdown(results))
        self.assertEqual([label for label, _ in chart.bars(results)], ["Pipelined send, CPU"])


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


class Profiles(unittest.TestCase):
    SCRIPT = """\
 ffffffff81e5a1c7 clear_page_erms ([kernel.kallsyms])
 ffffffff81e5a1c7 clear_page_erms ([kernel.kallsyms])
 ffffffff81e5a1c9 clear_page_erms ([kernel.kallsyms])
 ffffffff81c01000 tcp_sendmsg ([kernel.kallsyms])
 ffffffffc0001000 [unknown] ([unknown])
     55d0c0a01000 [unknown] (/my (new) build/rmq-lite)
     55d0c0a02000 <impl Hash for (A, B)>::hash (/my (new) build/rmq-lite)
     55d0c0a03000 main (/my (new) build/rmq-lite)
     7f10c0a01000 __memmove_avx_unaligned (/usr/lib/libc.so.6)
     7ffc00001000 [unknown] ([vdso])
"""

    def test_saved_samples_become_shares_beside_the_floors_advantage(self):
        profile = Profile()
        profile.add(self.SCRIPT, "", Path("/my (new) build/rmq-lite"))
        samples = {name: [{"cpu_us": cost}] for name, cost in {PERSISTENT: 10, FLOOR: 5, "A": 70, "B": 60}.items()}
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, "results.json")
            Results("", ["A", "B"], {"send": Outcome(samples, profiles={PERSISTENT: profile})}).save(path)
            printed = table.markdown(Results.read(path))
        line = "| Pipelined send | persistent | floor 12.0 | 10 | 50 / 30 / 10 | `clear_page_erms` 30; `tcp_sendmsg` 10 |"
        self.assertIn(line, printed.splitlines())

    def test_a_recording_with_wrong_shares_is_not_counted(self):
        for script, warnings, reason in [
            (self.SCRIPT + "incompatible file format", "", "not a sample"),
            (self.SCRIPT, "Warning:\nProcessed 5 events and lost 2 chunks!\n\nCheck IO/CPU overload!", "perf lost 2 chunks$"),
            (self.SCRIPT + "     55d0c0a01000 [unknown] ([unknown])\n" * 6, "", "no file for most samples"),
        ]:
            profile = Profile()
            with self.subTest(reason), self.assertRaisesRegex(Failure, reason):
                profile.add(script, warnings, Path())
            self.assertEqual(profile, Profile())

    def test_a_failed_profile_is_reported_and_cancels_no_round(self):
        lab = Lab(Path(), Path(), Path(), Path, [], rounds=3, quick=False, wants_profiles=True)
        lab.stores = lambda: {PERSISTENT: lambda: contextlib.nullcontext(mock.Mock(is_jvm=False))}

        def measure(lab):
            lab.compare_with_floors({}, lambda server: lab.profiled(server, lambda: {"cpu_us": 1}))

        sampling = mock.Mock(side_effect=Failure("perf lost 2 chunks"))
        with mock.patch.multiple("benches.lab", sampling=sampling, await_quiet=mock.DEFAULT, log=lambda _: None):
            outcome = lab.run(Load("send", measure, []))
        self.assertEqual((len(outcome.samples[PERSISTENT]), outcome.failures), (12, []))
        self.assertIn("failed on the profile of persistent: perf lost 2 chunks", table.notes_of(outcome))

    def test_only_further_turns_of_rmq_lite_are_sampled_and_their_figures_are_discarded(self):
        turns, sampled = [], []
        lab = Lab(Path(), Path(), Path(), Path, [], rounds=2, quick=False, wants_profiles=True)

        def work(name):
            turns.append(name)
            return {"turn": len(turns)}

        @contextlib.contextmanager
        def sampling(*_):
            yield
            sampled.append(len(turns))

        marked = {name: lambda name=name: lab.profiled(mock.Mock(), lambda: work(name)) for name in (PERSISTENT, FLOOR)}
        with mock.patch.multiple("benches.lab", sampling=sampling, log=lambda _: None):
            outcome = lab.run(Load("marked", lambda lab: lab.alternate(marked), []))
            lab.run(Load("unmarked", lambda lab: lab.alternate({PERSISTENT: lambda: work("unmarked")}), []))
        self.assertEqual(turns, [PERSISTENT, FLOOR, FLOOR, PERSISTENT, PERSISTENT, "unmarked", "unmarked"])
        self.assertEqual(sampled, [5])
        self.assertEqual(outcome.profile_failures, ["the profile of persistent: perf recorded no samples of the server"])
        self.assertEqual(outcome.values(PERSISTENT, "turn"), [1, 4])
