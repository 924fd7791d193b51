"""Renders the report pages of experiments as one HTML document that needs no other files."""

import re
from base64 import b64encode
from collections.abc import Callable, Sequence
from html import escape
from typing import Final

from minikafka.experiments.answer import Chart
from minikafka.experiments.report.page import TITLE, Block, Code, Heading, Items, Notice, Page
from minikafka.experiments.table import Row, Table, cell_text

_STYLE: Final = """
body { font: 16px/1.55 system-ui, sans-serif; color: #1c1c1c; background: #fff;
       max-width: 56rem; margin: auto; padding: 1rem; overflow-wrap: break-word }
h1, h2 { line-height: 1.2 }
a { color: #005a8e }
nav a { display: block; font-weight: 600 }
ul { padding-left: 1.2rem }
li { margin: .5rem 0 }
section { border-top: 2px solid #ddd; margin-top: 2.5rem }
img { width: 27rem; max-width: 100%; vertical-align: top; margin: .5rem 0 }
code, pre { background: #f3f3f3; font-size: .9em }
pre { padding: .7rem }
pre, .scroll { overflow-x: auto }
table { border-collapse: collapse; font-size: .85rem; font-variant-numeric: tabular-nums }
th, td { padding: .25rem .5rem; border-bottom: 1px solid #ddd; text-align: left }
th { vertical-align: bottom }
.number { text-align: right }
.notice { background: #fdf0cf; border-left: 4px solid #d55e00; padding: .5rem .7rem }
"""


def document_html(pages: Sequence[Page], to_svg: Callable[[Chart], str]) -> str:
    """Return an HTML document that lists each experiment's question and summary, followed by the
    full report pages.
    """
    parts = [
        '<!doctype html><html lang="en"><head><meta charset="utf-8">',
        '<meta name="viewport" content="width=device-width, initial-scale=1">',
        f"<title>{TITLE}</title><style>{_STYLE}</style></head>",
        f'<body><h1 id="top">{TITLE}</h1><nav>',
        *(f'<p><a href="#{p.name}">{_inline(p.title)}</a>{_inline(p.summary)}</p>' for p in pages),
        "</nav>",
    ]
    for page in pages:
        parts += [
            f'<section id="{page.name}"><h2>{_inline(page.title)}</h2>',
            f"<p><strong>{_inline(page.summary)}</strong></p>",
            *(_block(block, to_svg) for block in page.blocks),
            '<p><a href="#top">All questions</a></p></section>',
        ]
    return "\n".join([*parts, "</body></html>\n"])


def _block(block: Block, to_svg: Callable[[Chart], str]) -> str:
    match block:
        case str():
            return f"<p>{_inline(block)}</p>"
        case Heading(text):
            return f"<h3>{_inline(text)}</h3>"
        case Notice(text):
            return f'<p class="notice">{_inline(text)}</p>'
        case Code(text):
            return f"<pre>{escape(text)}</pre>"
        case Items(texts):
            return f"<ul>{''.join(f'<li>{_inline(text)}</li>' for text in texts)}</ul>"
        case Table():
            return _table(block)
        case _:
            picture = b64encode(to_svg(block).encode()).decode()
            return f'<img alt="{escape(block.title)}" src="data:image/svg+xml;base64,{picture}">'


def _table(table: Table) -> str:
    classes = {key: ' class="number"' if table.is_numeric(key) else "" for key in table.columns}

    def line(tag: str, row: Row) -> str:
        cells = (f"<{tag}{classes[key]}>{_inline(cell_text(row[key]))}</{tag}>" for key in classes)
        return f"<tr>{''.join(cells)}</tr>\n"

    body = "".join(line("td", row) for row in table.rows)
    return f'<div class="scroll"><table>{line("th", table.columns)}{body}</table></div>'


def _inline(text: str) -> str:
    return re.sub(r"`([^`]+)`", r"<code>\1</code>", escape(text))
