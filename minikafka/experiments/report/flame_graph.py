"""Draws a flame graph of brokers from the samples of Python's profiler.

The profiler's own flame graph is not used, because it shows only one process, and includes the
start and the imports. Those samples would obscure what the brokers do under load.
"""

import re
import zlib
from collections import Counter
from collections.abc import Iterator
from html import escape
from itertools import groupby
from operator import itemgetter
from typing import Final

Stacks = Counter[tuple[str, ...]]
"""The number of profiler samples for each call stack. A stack lists its outermost frame first."""

_WIDTH: Final = 1_400
_ROW_HEIGHT: Final = 20
_TOP: Final = 56
_CHARACTER_WIDTH: Final = 7.3
_THREAD_ENTRIES: Final = {
    "Runner.run (runners.py)": "event loop: C code, sockets, waiting for a core",
    "WorkerContext.run (thread.py)": "disk threads",
}
"""The frames that call a broker's own code, and the label of a sample that ends in each."""


def broker_stacks(broker: str, collapsed: str) -> Stacks:
    """Extract a broker's stacks from lines of the form `thread;file:function:line;… count`.

    Samples from startup and from imports are dropped, and the lines of a function are merged.
    """
    stacks = Stacks()
    for line in collapsed.splitlines():
        stack, _, count = line.rpartition(" ")
        frames = [re.sub(r"(.*):(.*):-?\d+", r"\2 (\1)", each) for each in stack.split(";")]
        entries = [index for index, frame in enumerate(frames) if frame in _THREAD_ENTRIES]
        if entries and "importlib" not in stack:
            entry, *own = frames[entries[-1] :]
            stacks[broker, *(own or [_THREAD_ENTRIES[entry]])] += int(count)
    return stacks


def flame_graph_svg(title: str, stacks: Stacks) -> str:
    """Render sampled call stacks as an SVG flame graph, with callers above their callees.

    `stacks` must not be empty.
    """
    total = stacks.total()
    height = _TOP + _ROW_HEIGHT * max(map(len, stacks))
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {_WIDTH} {height}" '
        'font-family="monospace" font-size="12"><rect width="100%" height="100%" fill="white"/>',
        f'<text x="4" y="22" font-size="17">{escape(title)}</text>',
        f'<text x="4" y="42">The width of a box is its share of {total:,} samples of running or '
        "runnable threads. Hover over a box to see its file and percentage.</text>",
    ]
    for frame, depth, start, count in _boxes(stacks):
        x, y, width = _WIDTH * start / total, _TOP + depth * _ROW_HEIGHT, _WIDTH * count / total
        label = frame.partition(" (")[0][: int(width / _CHARACTER_WIDTH) - 1] if width > 30 else ""
        parts.append(
            f"<g><title>{escape(frame)}: {count / total:.1%}</title>"
            f'<rect x="{x:.1f}" y="{y}" width="{width:.1f}" height="{_ROW_HEIGHT}" stroke="white" '
            f'fill="hsl({zlib.crc32(frame.encode()) % 55},90%,72%)"/>'
            f'<text x="{x + 3:.1f}" y="{y + 14}">{escape(label)}</text></g>'
        )
    return "\n".join([*parts, "</svg>\n"])


def _boxes(stacks: Stacks) -> Iterator[tuple[str, int, int, int]]:
    """Yield the function, stack depth, left edge and width of each box in a flame graph.

    The left edge and the width are counted in samples.
    """
    ordered = sorted(stacks)
    for depth in range(max(map(len, ordered))):
        start = 0
        for prefix, same in groupby(ordered, itemgetter(slice(depth + 1))):
            count = sum(stacks[each] for each in same)
            if len(prefix) > depth:
                yield prefix[depth], depth, start, count
            start += count
