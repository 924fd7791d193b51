"""Resolves and checks the relative links of the pages.

A link to a source file or a folder leads to a generated page that shows it. MyST would offer the
file as a download, and drop the line number.
"""

import html
import posixpath
import re
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

from docutils import nodes
from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexers import TextLexer, find_lexer_class_for_filename
from sphinx.application import Sphinx
from sphinx.util import logging

LINES = re.compile(r"L(\d+)(?:-L\d+)?")


def resolve_links(app: Sphinx, tree: nodes.document, page: str) -> None:
    """Point each relative link at its page of the site, and report those that lead nowhere."""
    for link in tree.findall(nodes.reference):
        written = link.get("refuri")
        if written is None or link.get("internal") or re.match(r"\w+:", written):
            continue
        if (address := address_of(app, page, unquote(written))) is None:
            logging.getLogger(__name__).warning("broken link: %s", written, location=link)
        else:
            link["refuri"] = address


def address_of(app: Sphinx, page: str, link: str) -> str | None:
    path, _, anchor = link.partition("#")
    joined = posixpath.join(posixpath.dirname(page), path) if path else f"{page}.md"
    name = posixpath.normpath(joined).lstrip("/")
    file, target = app.srcdir / name, name.removesuffix(".md")
    if target in app.env.found_docs:
        if anchor and anchor not in app.env.metadata[target].get("myst_slugs", ()):
            return None
    else:
        lines = LINES.fullmatch(anchor)
        if not file.exists() or (anchor and not (lines and has_line(file, int(lines[1])))):
            return None
        target, anchor = f"source/{name}", f"line-{lines[1]}" if lines else ""
        app.env.metadata[page].setdefault("sources", []).append(name)
    return app.builder.get_relative_uri(page, target) + (f"#{anchor}" if anchor else "")


def has_line(file: Path, number: int) -> bool:
    return number <= len(file.read_bytes().splitlines())


def listing(path: Path) -> str:
    """Return the numbered lines of a file, or the names in a folder, as HTML."""
    if path.is_dir():
        names = sorted(each.name for each in path.iterdir() if each.name != "__pycache__")
        return highlight("\n".join(names), TextLexer(), HtmlFormatter())
    lexer = find_lexer_class_for_filename(path.name) or TextLexer
    formatter = HtmlFormatter(cssclass="highlight source", linenos="inline", linespans="line")
    return highlight(path.read_text(encoding="utf-8"), lexer(stripnl=False), formatter)


def source_pages(app: Sphinx) -> Iterator[tuple[str, dict[str, str], str]]:
    for name in {name for page in app.env.metadata.values() for name in page.get("sources", ())}:
        title = html.escape(name)
        body = f"<h1>{title}</h1>{listing(app.srcdir / name)}"
        yield f"source/{name}", {"title": title, "body": body}, "page.html"


def setup(app: Sphinx) -> None:
    app.connect("doctree-resolved", resolve_links)
    app.connect("html-collect-pages", source_pages)
