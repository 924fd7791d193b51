"""Renders pages and tables as Markdown, for the documentation and for the terminal."""

import textwrap
from collections.abc import Callable, Sequence
from typing import Final

from minikafka.experiments.answer import Chart
from minikafka.experiments.report.page import TITLE, Block, Code, Heading, Items, Notice, Page
from minikafka.experiments.table import Table, cell_text

_WIDTH: Final = 100


def index_markdown(pages: Sequence[Page]) -> str:
    """Return a Markdown index that lists each experiment's question and summary, with a link to its
    report page.
    """
    entries = "".join(
        f"- **[{page.title}]({page.name}.md)**\n{textwrap.indent(_fill(page.summary), '  ')}\n"
        for page in pages
    )
    return (
        f"# {TITLE}\n\n{entries}\n"
        "Each page says when and where it was measured, and gives the command that repeats the\n"
        "experiment on your machine. `minikafka bench report --markdown DIR` generates these\n"
        "pages from the results in [runs/](runs/).\n"
    )


def page_markdown(page: Page, link: Callable[[Chart], str] | None = None) -> str:
    """Render a page as Markdown.

    `link` returns the path of a chart's image. If `link` is None, charts are omitted.
    """
    parts = [f"# {page.title}", _fill(f"**{page.summary}**")]
    parts += [_block(block, link) for block in page.blocks]
    return "\n\n".join(filter(None, parts)) + "\n"


def _block(block: Block, link: Callable[[Chart], str] | None) -> str:
    match block:
        case str():
            return _fill(block)
        case Heading(text):
            return f"## {text}"
        case Notice(text):
            return textwrap.indent(_fill(text), "> ")
        case Code(text, language):
            return f"```{language}\n{text}\n```"
        case Items(texts):
            return "\n".join(f"- {text}" for text in texts)
        case Table():
            return table_markdown(block)
        case _:
            return f"![{block.title}]({link(block)})" if link else ""


def table_markdown(table: Table) -> str:
    """Render a table as Markdown with aligned columns, which is also readable in a terminal."""
    columns = []
    for key, heading in table.columns.items():
        cells = [cell_text(row[key]) for row in table.rows]
        width = max(3, *map(len, [heading, *cells]))
        pad, rule = (str.rjust, ":") if table.is_numeric(key) else (str.ljust, "-")
        columns.append([pad(each, width) for each in (heading, rule.rjust(width, "-"), *cells)])
    return "\n".join(f"| {' | '.join(line)} |" for line in zip(*columns, strict=True))


def _fill(text: str) -> str:
    return textwrap.fill(text, _WIDTH, break_long_words=False, break_on_hyphens=False)
