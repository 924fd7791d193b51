"""The examples, commands and tables of a page of the manual."""

import re
import sys
from types import ModuleType

from harness.broker import PROJECT


def examples(page: str) -> str:
    """All code blocks of a page below docs/, as one module's source."""
    text = (PROJECT / "docs" / page).read_text()
    return "\n".join(re.findall(r"```python\n(.*?)```", text, re.DOTALL))


def load_examples(page: str) -> ModuleType:
    """The module that the examples of a page make up."""
    module = sys.modules[page] = ModuleType(page)
    exec(compile(examples(page), page, "exec"), vars(module))
    return module


def table_rows(page: str, heading: str) -> list[list[str]]:
    """The cells of the table under a second-level heading, without backticks and header."""
    section = _section(page, heading)
    lines = [line for line in section.replace("`", "").splitlines() if line.startswith("|")]
    assert len(lines) > 2, f"{page} has no table under {heading}"
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines[2:]]


def shell_blocks(page: str, heading: str) -> list[str]:
    """The blocks of commands under a second-level heading."""
    return re.findall(r"```bash\n(.*?)```", _section(page, heading), re.DOTALL)


def _section(page: str, heading: str) -> str:
    text = (PROJECT / "docs" / page).read_text()
    return text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
