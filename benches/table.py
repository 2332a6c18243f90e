"""Formats results as Markdown: one table of comparisons, and one each for the growth suite and the profiles if they ran."""

import collections
from collections.abc import Iterable, Iterator

from .profiler import PARTS
from .results import STORES, Outcome, Results, middle_half, number, ratios, summary
from .rows import GrowthRow, Row
from .suite_growth import FACTORS, figure
from .suites import ALL

FUNCTIONS_SHOWN = 3


def markdown(results: Results) -> str:
    comparisons: list[list[str]] = []
    growth: list[list[str]] = []
    profiles: list[list[str]] = []
    notes: list[str] = []
    earlier_runs: dict[str, list[str]] = {}
    for load in ALL:
        if outcome := results.loads.get(load.name):
            for row in load.rows:
                if isinstance(row, Row):
                    comparisons += comparison_lines(row, outcome, results.apache)
                else:
                    growth += growth_lines(row, outcome)
            if isinstance(load.rows[0], Row):
                profiles += profile_lines(load.rows[0], outcome, results.apache)
            notes += (f"- `{load.name}`: {note}" for note in notes_of(outcome))
            if outcome.earlier_run:
                earlier_runs.setdefault(outcome.earlier_run, []).append(f"`{load.name}`")
    notes += (f"- {', '.join(names)}: from the run of {description}" for description, names in earlier_runs.items())
    head = ["Load", "Store", "rmq-lite", *results.apache, "Advantage", "Reference", "rmq-lite ÷ reference", "Goal", "Result"]
    growth_head = ["Operation", "Sizes", "Store", "CPU µs per", "Usual", "Tenfold", "CPU ratio"]
    growth_head += ["Memory KiB, usual", "Tenfold", "Memory ratio"]
    profile_head = ["Load", "Store", "Advantage of the references", "Samples", f"{' / '.join(PARTS).capitalize()}, %"]
    profile_head += ["Largest kernel functions, % of all"]
    legend = "Cells show the median and the range, or in brackets the quartiles. Ratios are taken within each round."
    if comparisons and results.apache:
        legend += f" The advantage is the factor by which rmq-lite is better than {' / '.join(results.apache)}."
    tables = [table(head, comparisons), table(growth_head, growth), table(profile_head, profiles)]
    parts = [results.description, *tables, legend, "\n".join(notes)]
    return "\n\n".join(part for part in parts if part) + "\n"


def table(head: list[str], lines: list[list[str]]) -> str:
    return "\n".join(f"| {' | '.join(cells)} |" for cells in [head, ["---"] * len(head), *lines]) if lines else ""


def joined(cells: Iterable[str]) -> str:
    cells = list(cells)
    return " / ".join(cells) if set(cells) - {"–"} else "–"


def comparison_lines(row: Row, outcome: Outcome, apaches: list[str]) -> Iterator[list[str]]:
    # Figures that stand next to Apache's come from the same rounds. The further ones count only for ratios to a floor.
    rounds = max((len(outcome.values(name, row.figure)) for name in apaches if row.references), default=0) or None
    for store in [row.only] if row.only else STORES:
        values = outcome.values(store, row.figure)[:rounds]
        has_failed = any(failure.startswith((f"{store}:", "the load:")) for failure in outcome.failures)
        if not values and not has_failed:
            continue
        is_partial = any(failure.startswith(f"{name}:") for failure in outcome.failures for name in (*apaches, *row.references))
        references = [name for name in row.references if outcome.values(name, row.figure)]
        yield [
            row.label,
            store,
            summary(values),
            *(summary(outcome.values(name, row.figure)) for name in apaches),
            joined(summary(row.advantages(outcome, store, name)) for name in apaches),
            joined(f"{name} {summary(outcome.values(name, row.figure)[:rounds])}" for name in references),
            joined(middle_half(row.reference_ratios(outcome, store, name)) for name in references),
            row.goal(store),
            "failed" if has_failed else "incomplete" if is_partial else row.verdict(outcome, store, apaches),
        ]


def growth_lines(row: GrowthRow, outcome: Outcome) -> Iterator[list[str]]:
    for store in STORES:
        sizes, cpu, memory = (
            [outcome.values(store, figure(row.label, factor, name)) for factor in FACTORS] for name in ("size", "cpu_us", "kib")
        )
        if all(sizes):
            cells = [summary(values) for usual, tenfold in (cpu, memory) for values in (usual, tenfold, ratios(tenfold, usual))]
            yield [row.label, f"{sizes[0][0]:,.0f} and {sizes[1][0]:,.0f} {row.scaled}", store, row.unit, *cells]


def profile_lines(row: Row, outcome: Outcome, apaches: list[str]) -> Iterator[list[str]]:
    advantages = [
        f"{name} {number(advantage)}"
        for name in row.references
        if (advantage := row.least_advantage(outcome, name, apaches)) is not None
    ]
    for store in STORES:
        if (profile := outcome.profiles.get(store)) and (samples := profile.samples):
            largest = collections.Counter(profile.kernel_functions).most_common(FUNCTIONS_SHOWN)
            yield [
                row.label.rsplit(", ", 1)[0],
                store,
                joined(advantages),
                f"{samples:,}",
                joined(f"{100 * profile.parts.get(part, 0) / samples:.0f}" for part in PARTS),
                "; ".join(f"`{function}` {100 * count / samples:.0f}" for function, count in largest) or "–",
            ]


def notes_of(outcome: Outcome) -> Iterator[str]:
    yield from (f"failed on {failure}" for failure in outcome.failures + outcome.profile_failures)
    for name in outcome.samples:
        if errors := sum(outcome.values(name, "errors")):
            yield f"{name} rejected {errors:,.0f} requests, which are not counted as messages"
