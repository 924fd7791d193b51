"""Draws charts with matplotlib. The charts are narrow enough to be read on a phone."""

import io
import math
import re
import textwrap
from itertools import cycle
from typing import Any, Final

import matplotlib
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.transforms import Bbox

from minikafka.experiments.answer import Bars, Chart, Lines, PathDiagram, SequenceDiagram
from minikafka.experiments.table import Table, cell_text

_WIDTH_INCHES: Final = 4.4
_COLORS: Final = ("#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00")
"""The Okabe-Ito palette, whose colors are distinguishable for color-blind readers."""
_STYLE: Final[dict[Any, Any]] = {
    "font.size": 10,
    "font.sans-serif": ["DejaVu Sans"],
    "axes.spines.top": False,
    "axes.spines.right": False,
    "svg.fonttype": "none",  # Storing text as text rather than as paths keeps the files small.
    "svg.hashsalt": "minikafka",  # A fixed salt makes the output reproducible.
}


def to_svg(chart: Chart) -> str:
    """Render a chart as a complete SVG document."""
    with matplotlib.rc_context(_STYLE):
        figure = Figure(layout="constrained")
        axes = figure.subplots()
        figure.suptitle(textwrap.fill(chart.title, 44), fontsize=11, fontweight="bold")
        match chart:
            case Bars():
                height = _draw_bars(axes, chart) + _draw_legend(figure, chart)
            case Lines():
                height = _draw_lines(axes, chart) + _draw_legend(figure, chart)
            case SequenceDiagram():
                height = _draw_messages(axes, chart.table)
            case PathDiagram():
                height = _draw_paths(axes, chart.table)
        figure.set_size_inches(_WIDTH_INCHES, height)
        area = Bbox.from_extents(0, -_draw_caption(figure, chart.caption), _WIDTH_INCHES, height)
        output, metadata = io.StringIO(), dict.fromkeys(("Date", "Creator", "Format", "Type"))
        figure.savefig(output, format="svg", bbox_inches=area, metadata=metadata)
    svg = output.getvalue()
    return re.sub(r"\s+", " ", svg[svg.index("<svg") :]).strip() + "\n"


def _draw_caption(figure: Figure, caption: str) -> float:
    """Draw a caption below the figure, and return the caption's height in inches."""
    # A legend would move down into the caption unless it is anchored, but the layout leaves no room
    # for an anchored one. The layout must therefore be final first.
    figure.draw_without_rendering()
    figure.set_layout_engine("none")
    for legend in figure.legends:
        legend.set_bbox_to_anchor((0, 0, 1, 1), figure.transFigure)
    lines = [line for each in caption.splitlines() for line in textwrap.wrap(each, 74)]
    figure.text(0.02, -0.01, "\n".join(lines), va="top", fontsize=7, parse_math=False)
    return 0.1 + 0.12 * len(lines) if lines else 0


def _series(chart: Bars | Lines) -> dict[str, Table]:
    if chart.series is None:
        return {"": chart.table}
    names = chart.table.distinct(chart.series)
    return {cell_text(name): chart.table.where(**{chart.series: name}) for name in names}


def _draw_legend(figure: Figure, chart: Bars | Lines) -> float:
    """Draw the legend of a chart, and return the legend's height in inches.

    A chart without a `series` column gets no legend, and the result is 0.
    """
    if chart.series is None:
        return 0
    names = list(_series(chart))
    per_line = max(1, 52 // (max(map(len, names)) + 6))
    title = chart.table.columns[chart.series]
    figure.legend(
        loc="outside lower center",
        ncols=per_line,
        title=title,
        columnspacing=1,
        handlelength=1.4,
    )
    return 0.3 + 0.22 * math.ceil(len(names) / per_line)


def _draw_bars(axes: Axes, chart: Bars) -> float:
    categories, series = chart.table.distinct(chart.category), _series(chart)
    thickness = 0.8 / len(series)
    for rank, ((name, table), color) in enumerate(zip(series.items(), cycle(_COLORS))):
        shift = (rank + 0.5) * thickness - 0.4
        positions = [categories.index(row[chart.category]) + shift for row in table.rows]
        values = [float(row[chart.value]) for row in table.rows]
        bars = axes.barh(positions, values, thickness, label=name, color=color)
        axes.bar_label(bars, [cell_text(value) for value in values], padding=3, fontsize=9)
    labels = [textwrap.fill(cell_text(each), 20) for each in categories]
    axes.set_yticks(range(len(categories)), labels)
    axes.set_ylim(len(categories) - 0.5, -0.5)
    axes.set_ylabel(chart.table.columns[chart.category])
    axes.set_xlabel(textwrap.fill(chart.table.columns[chart.value], 40))
    axes.set_xlim(0, 1.2 * chart.table.largest(chart.value) or 1)
    axes.locator_params(
        axis="x", nbins=5, steps=[1, 2, 5, 10], integer=chart.table.largest(chart.value) >= 2
    )
    axes.xaxis.set_major_formatter(lambda value, _: cell_text(value))
    return 1.35 + len(categories) * max(0.38, 0.2 * len(series))


def _draw_lines(axes: Axes, chart: Lines) -> float:
    styles = zip(cycle(_COLORS), cycle("os^Dv"), cycle(("-", "--", ":", "-.")))
    for (name, table), (color, marker, dashes) in zip(_series(chart).items(), styles, strict=False):
        axes.plot(
            [float(row[chart.x]) for row in table.rows],
            [float(row[chart.value]) for row in table.rows],
            label=name,
            color=color,
            linestyle=dashes,
            linewidth=2,
            marker="" if chart.steps else marker,
            drawstyle="steps-post" if chart.steps else "default",
            clip_on=False,
        )
    if chart.log_x:
        axes.set_xscale("log")
        axes.set_xticks([float(each) for each in chart.table.distinct(chart.x)])
        axes.minorticks_off()
    axes.set_xlabel(chart.table.columns[chart.x] + (", log scale" if chart.log_x else ""))
    axes.set_ylabel(textwrap.fill(chart.table.columns[chart.value], 26))
    axes.set_ylim(0, 1.1 * chart.table.largest(chart.value) or 1)
    axes.grid(axis="y", color="#e4e4e4")
    for axis in (axes.xaxis, axes.yaxis):
        axis.set_major_formatter(lambda value, _: cell_text(value))
    return 3.0


def _draw_messages(axes: Axes, table: Table) -> float:
    parties = [p for p in dict.fromkeys(table.distinct("sender") + table.distinct("receiver")) if p]
    for step, row in enumerate(table.rows):
        start, text = parties.index(row["sender"]), str(row["message"])
        if row["receiver"]:
            end = parties.index(row["receiver"])
            arrow = {"arrowstyle": "-|>", "color": _COLORS[start], "linewidth": 1.5}
            axes.annotate("", (end, step + 0.25), (start, step + 0.25), arrowprops=arrow)
            x, y, background = (start + end) / 2, step - 0.12, "white"
        else:
            x, y, background, text = start, step, "#fdf0cf", textwrap.fill(text, 17)
        box = {"facecolor": background, "edgecolor": "none", "pad": 1}
        axes.text(x, y, text, ha="center", va="center", fontsize=9, bbox=box)
    axes.set_xticks(range(len(parties)), [str(party) for party in parties])
    axes.set_yticks(range(len(table.rows)), [f"{row['ms']:,.1f}" for row in table.rows])
    margin = 0.22 * (len(parties) - 1)
    axes.set(xlim=(-margin, len(parties) - 1 + margin), ylim=(len(table.rows) - 0.4, -0.7))
    axes.set_ylabel(f"{table.columns['ms']}, not to scale")
    axes.xaxis.tick_top()
    axes.tick_params(length=0)
    axes.grid(axis="x", color="#bbbbbb")
    axes.spines[:].set_visible(False)
    return 0.9 + 0.36 * len(table.rows)


def _draw_paths(axes: Axes, table: Table) -> float:
    methods, kinds = table.distinct("method"), table.distinct("how")
    places = list(dict.fromkeys(row[end] for row in table.rows for end in ("source", "target")))
    box = {"boxstyle": "round", "facecolor": "#f2f2f2", "edgecolor": "#888888"}
    for x, method in enumerate(methods):
        moves = table.where(method=method)
        for place in dict.fromkeys(moves.distinct("source") + moves.distinct("target")):
            axes.text(
                x, places.index(place), str(place), ha="center", va="center", bbox=box, fontsize=9
            )
        for row in moves.rows:
            start, end = places.index(row["source"]), places.index(row["target"])
            color = _COLORS[kinds.index(row["how"])]
            arrow = {"arrowstyle": "-|>", "color": color, "linewidth": 2}
            axes.annotate("", (x - 0.07, end - 0.17), (x - 0.07, start + 0.17), arrowprops=arrow)
            axes.text(x, (start + end) / 2, str(row["how"]), va="center", fontsize=9)
    axes.set_xticks(range(len(methods)), [str(method) for method in methods], fontweight="bold")
    axes.set(xlim=(-0.5, len(methods) - 0.5), ylim=(len(places) - 0.7, -0.3), yticks=[])
    axes.xaxis.tick_top()
    axes.tick_params(length=0)
    axes.spines[:].set_visible(False)
    return 0.5 + 0.7 * len(places)
