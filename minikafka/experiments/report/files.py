"""Writes HTML and Markdown reports.

Writing either format raises `ExperimentError` if matplotlib is not installed.
"""

import os
from collections.abc import Sequence
from itertools import count
from pathlib import Path

from minikafka.experiments.answer import Chart
from minikafka.experiments.errors import missing_extra
from minikafka.experiments.report.html import document_html
from minikafka.experiments.report.markdown import index_markdown, page_markdown
from minikafka.experiments.report.page import Page, page_of
from minikafka.experiments.results import Result


def write_html(pages: Sequence[Page], path: Path) -> None:
    """Write the report pages of experiments to one self-contained HTML file."""
    document = document_html(pages, _to_svg)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(document, encoding="utf-8", newline="\n")


def write_markdown(results: Sequence[Result], directory: Path) -> None:
    """Write a Markdown report to `directory`: an index (README.md), and the page, the charts and
    the JSON data of each experiment result.
    """
    (directory / "pictures").mkdir(parents=True, exist_ok=True)
    pages = [page_of(result) for result in results]
    for result, page in zip(results, pages, strict=True):
        _write_page(page, directory)
        result.save(directory / "runs")
    (directory / "README.md").write_text(index_markdown(pages), encoding="utf-8", newline="\n")


def _write_page(page: Page, directory: Path) -> None:
    numbers = count(1)

    def link(chart: Chart) -> str:
        name = f"pictures/{page.name}-{next(numbers)}.svg"
        (directory / name).write_text(_to_svg(chart), encoding="utf-8", newline="\n")
        return name

    (directory / f"{page.name}.md").write_text(
        page_markdown(page, link), encoding="utf-8", newline="\n"
    )


def _to_svg(chart: Chart) -> str:
    # Drawing SVG needs no backend. A backend inherited from a notebook in another environment would
    # make the import fail.
    os.environ.pop("MPLBACKEND", None)
    try:
        from minikafka.experiments.report.charts import to_svg  # noqa: PLC0415  # It needs an extra.
    except ModuleNotFoundError as error:
        raise missing_extra("matplotlib") from error
    return to_svg(chart)
