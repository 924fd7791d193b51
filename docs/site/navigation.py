"""Derives the site's navigation from docs/README.md, and gives headings GitHub's anchors.

Each heading of that index that is followed by a list becomes a part of the sidebar, with the page
that opens each item. Below a README.md appear the other pages of its folder that it links to.
"""

import posixpath
import re
import shutil
from collections import defaultdict
from functools import cache
from html import escape
from itertools import starmap
from pathlib import Path
from typing import Any

from docutils import nodes
from sphinx.application import Sphinx

INDEX = "docs/README"
SECTION = re.compile(r"(?ms)^###? (.*?)\n(.*?)(?=^##|\Z)")
ITEM = re.compile(r"(?m)^- \[(.*?)\]\((\S+?)\.md\)")
LINK_IN_FOLDER = re.compile(r"\]\(([\w-]+)\.md[#)]")
SCROLL_TO_CURRENT_PAGE = """addEventListener("DOMContentLoaded", () => {
  const top = document.querySelector(".current-page")?.getBoundingClientRect().top ?? 0;
  document.querySelector(".sidebar-scroll").scrollTop = top - innerHeight / 2;
});"""


@cache
def listed_pages(root: Path) -> dict[str, tuple[str, str]]:
    """Return the section and the title of each page in the index. A page's first item counts."""
    pages = {"README": ("", "Home"), INDEX: ("", "Contents")}
    for section, text in SECTION.findall((root / f"{INDEX}.md").read_text(encoding="utf-8")):
        for title, path in ITEM.findall(text):
            pages.setdefault(posixpath.normpath(f"docs/{path}"), (section, title))
    return pages


def pages_below(app: Sphinx, page: str) -> list[str]:
    folder, name = posixpath.split(page)
    text = (app.srcdir / f"{page}.md").read_text(encoding="utf-8") if name == "README" else ""
    linked = dict.fromkeys(posixpath.join(folder, each) for each in LINK_IN_FOLDER.findall(text))
    listed = listed_pages(app.srcdir)
    return [each for each in linked if each in app.env.titles and each not in listed]


def add_sidebar(app: Sphinx, page: str, template: str, context: dict[str, Any], tree: Any) -> None:
    """Write the sidebar's HTML. Sphinx's `toctree` would triple the time of a build."""

    def item(target: str, title: str, level: int) -> str:
        is_open = posixpath.dirname(target) == posixpath.dirname(page)
        below = pages_below(app, target) if is_open else []
        items = "".join(item(each, app.env.titles[each].astext(), 2) for each in below)
        current = " current current-page" if target == page else ""
        return (
            f'<li class="toctree-l{level}{current}"><a class="reference internal" '
            f'href="{context["pathto"](target)}">{escape(title)}</a><ul>{items}</ul></li>'
        )

    sections: dict[str, str] = defaultdict(str)
    for target, (section, title) in listed_pages(app.srcdir).items():
        sections[section] += item(target, title, 1)
    context["furo_navigation_tree"] = "".join(starmap(collapsible, sections.items()))


def collapsible(section: str, items: str) -> str:
    """Return a section of the sidebar, which is open only if it has the current page."""
    if not section:
        return f"<ul>{items}</ul>"
    state = " open" if ' current-page"' in items else ""
    caption = f'<summary class="caption">{escape(section)}</summary>'
    return f"<details{state}>{caption}<ul>{items}</ul></details>"


def prefer_github_anchors(app: Sphinx, tree: nodes.document) -> None:
    """Make permalinks use GitHub's anchor of a heading, which MyST adds as a second id."""
    for section in tree.findall(nodes.section):
        if section.get("slug") in section["ids"]:
            section["ids"] = list(dict.fromkeys([section["slug"], *section["ids"]]))


def add_home_page(app: Sphinx, error: Exception | None) -> None:
    if error is None:
        shutil.copy(app.outdir / f"{app.config.root_doc}.html", app.outdir / "index.html")


def setup(app: Sphinx) -> None:
    # At priority 500, Furo writes an empty sidebar and Sphinx collects a page's headings.
    app.connect("html-page-context", add_sidebar, priority=600)
    app.connect("doctree-read", prefer_github_anchors, priority=400)
    app.add_js_file(None, body=SCROLL_TO_CURRENT_PAGE)
    app.connect("build-finished", add_home_page)
