"""Draws rmq-lite's advantage over Apache as an SVG bar chart, for the rows that have such a goal."""

import html
import math
from collections.abc import Iterator
from typing import NamedTuple

from .results import STORES, Results
from .rows import Row
from .suites import ALL
from .system import Failure

WIDTH, LEFT, RIGHT, TOP, BAR, GROUP = 860, 320, 800, 92, 15, 44
# The chart has its own background, so it is legible even where the page's theme differs from the browser's.
STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1f2328 } .title { font-size: 16px; font-weight: 600 }
.page { fill: #fff } .grid { stroke: #d8dee4 } .goal { stroke: #1f2328; stroke-width: 2 }
.persistent { fill: #3b82d6 } .ephemeral { fill: #e8912d } .cut { stroke: #fff; stroke-width: 3 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .page { fill: #0d1117 } .grid { stroke: #30363d } .goal { stroke: #e6edf3 }
  .cut { stroke: #0d1117 }
}
"""


class Bar(NamedTuple):
    store: str
    advantage: float
    goal: float


def bars(results: Results) -> Iterator[tuple[str, list[Bar]]]:
    """Yields each row's label and bars. A bar is the smaller of the advantages over the Apache releases."""
    for load in ALL:
        outcome = results.loads.get(load.name)
        for row in load.rows:
            if outcome is None or not isinstance(row, Row):
                continue
            if outcome.failures and row.advantage:
                raise Failure(f"the load {load.name!r} failed on {outcome.failures[0]}; repeat it with `run --update`")
            if outcome.is_quick and row.advantage:
                raise Failure(f"the load {load.name!r} ran with `--quick`; repeat it with `run --update`")
            found = []
            for store in STORES:
                advantage = row.least_advantage(outcome, store, results.apache)
                if advantage is not None and (goal := row.advantage_goal(store)):
                    found.append(Bar(store, advantage, goal))
            if found:
                yield row.label.removesuffix("/message").removesuffix(" µs"), found


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}"{attributes and " "}{attributes}>{html.escape(content)}</text>'


def line(style: str, x: float, top: float, bottom: float) -> str:
    return f'<path class="{style}" d="M{x:.1f} {top}V{bottom}"/>'


def rectangle(style: str, x: float, y: float, width: float, height: float) -> str:
    return f'<rect class="{style}" x="{x}" y="{y}" width="{width:.1f}" height="{height}" rx="2"/>'


def svg(results: Results) -> str:
    groups = list(bars(results))
    if not groups:
        raise Failure("the results have no comparison with Apache")
    largest = max(max(bar.advantage, bar.goal) for _, group in groups for bar in group)
    # One bar far beyond the goals would shrink all others, so it is cut.
    largest = min(largest, 1.25 * max(bar.goal for _, group in groups for bar in group))
    step = 5 * math.ceil(largest / 40)
    end = step * math.ceil(largest / step)
    bottom = TOP + GROUP * len(groups)

    def x(value: float) -> float:
        return LEFT + (RIGHT - LEFT) * min(value, end) / end

    title = "Apache RocketMQ's CPU time or latency ÷ rmq-lite's"
    against = f"the better of {' and '.join(results.apache)}" if len(results.apache) > 1 else results.apache[0]
    parts = [rectangle("page", 0, 0, WIDTH, bottom + 30), text(16, 28, title, 'class="title"')]
    parts.append(text(16, 48, f"Medians, against {against}. Longer is better."))
    for left, store, flag in zip((LEFT, LEFT + 190), STORES, ("persistent (--data-dir)", "--ephemeral"), strict=True):
        parts += [rectangle(store, left, 62, 14, 14), text(left + 20, 74, flag)]
    parts += [line("goal", LEFT + 330, 61, 77), text(LEFT + 338, 74, "goal")]
    for tick in range(0, end + 1, step):
        parts += [line("grid", x(tick), TOP - 6, bottom), text(x(tick), bottom + 18, f"{tick}×", 'text-anchor="middle"')]
    for index, (label, group) in enumerate(groups):
        top = TOP + GROUP * index
        parts.append(text(LEFT - 10, top + (BAR + 2) * len(group) / 2 + 3, label, 'text-anchor="end"'))
        for position, bar in enumerate(group):
            y = top + (BAR + 2) * position
            parts += [rectangle(bar.store, LEFT, y, x(bar.advantage) - LEFT, BAR), line("goal", x(bar.goal), y - 1, y + BAR + 1)]
            if bar.advantage > end:
                parts.append(f'<path class="cut" d="M{RIGHT - 24} {y + BAR + 1}l6 {-BAR - 2}m7 0l-6 {BAR + 2}"/>')
            # The value follows the goal mark if it would otherwise collide with it.
            collides = 0 <= x(bar.goal) - x(bar.advantage) < 48
            parts.append(text(x(bar.goal if collides else bar.advantage) + 6, y + 12, f"{bar.advantage:.1f}×"))
    size = f'width="{WIDTH}" height="{bottom + 30}" viewBox="0 0 {WIDTH} {bottom + 30}"'
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} role="img">\n<title>{html.escape(title)}</title>\n<style>{STYLE}</style>'
    )
    return "\n".join([head, *parts, "</svg>\n"])
