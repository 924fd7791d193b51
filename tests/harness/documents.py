"""Extracts examples, commands and tables from the pages in docs/."""

import re
import sys
from types import ModuleType

from harness.brokers.broker import PROJECT


def examples(page: str, heading: str = "") -> str:
    """Return the Python code blocks of a page in docs/, or of one section, as one module."""
    text = _section(page, heading) if heading else (PROJECT / "docs" / page).read_text()
    return "\n".join(re.findall(r"```python\n(.*?)```", text, re.DOTALL))


def load_examples(page: str, heading: str = "") -> ModuleType:
    """Execute the Python examples of a page or of one section, and return them as a module."""
    module = sys.modules[page] = ModuleType(page)
    exec(compile(examples(page, heading), page, "exec"), vars(module))
    return module


def table_rows(page: str, heading: str) -> list[list[str]]:
    """Return the rows of the table under a second-level heading, without header and backticks."""
    section = _section(page, heading)
    lines = [line for line in section.replace("`", "").splitlines() if line.startswith("|")]
    assert len(lines) > 2, f"{page} has no table under {heading}"
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines[2:]]


def shell_blocks(page: str, heading: str) -> list[str]:
    """Return the bash code blocks under a second-level heading."""
    return re.findall(r"```bash\n(.*?)```", _section(page, heading), re.DOTALL)


def _section(page: str, heading: str) -> str:
    text = (PROJECT / "docs" / page).read_text()
    return text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
