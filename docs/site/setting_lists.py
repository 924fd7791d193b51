"""Shows the wide tables of the configuration reference as lists, with a search entry per setting.

In a table, the descriptions would lie beyond the edge of the screen.
"""

from docutils import nodes
from sphinx.application import Sphinx

PAGE = "docs/reference/configuration"
WIDEST_TABLE = 4


def list_item(app: Sphinx, header: nodes.row, row: nodes.row) -> nodes.definition_list_item:
    """Describe the setting in a row's first cell with its last cell, and then with the others."""
    name, domain = row[0].astext(), app.env.domains.standard_domain
    term = nodes.term("", "", *row[0].children[0].children)
    if ("confval", name) not in domain.objects:  # A topic's setting may have a broker's name.
        term["ids"].append(name)
        domain.note_object("confval", name, name)
    facts = nodes.paragraph(classes=["facts"])
    for label, cell in zip(header[1:-1], row[1:-1], strict=True):
        if cell.astext():
            facts += nodes.inline(
                "", f"{label.astext()}: ", *cell.children[0].children, classes=["fact"]
            )
    return nodes.definition_list_item("", term, nodes.definition("", *row[-1].children, facts))


def replace_tables(app: Sphinx, tree: nodes.document) -> None:
    if app.env.docname == PAGE:
        for table in list(tree.findall(nodes.table)):
            header, *rows = table.findall(nodes.row)
            if len(header) > WIDEST_TABLE:
                items = (list_item(app, header, row) for row in rows)
                table.replace_self(nodes.definition_list("", *items))


def setup(app: Sphinx) -> None:
    app.connect("doctree-read", replace_tables)
