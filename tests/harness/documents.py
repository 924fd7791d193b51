"""Extracts examples, commands and tables from the pages in docs/."""

import ast
import inspect
import re
import sys
import textwrap
from functools import partial
from importlib import import_module
from types import ModuleType

from harness.guides import files
from harness.project_files import ROOT


def examples(page: str, heading: str = "") -> str:
    """Return the Python code blocks of a page in docs/, or of one section, as one module."""
    text = _section(page, heading) if heading else (ROOT / "docs" / page).read_text()
    return "\n".join(re.findall(r"```python\n(.*?)```", text, re.DOTALL))


def load_examples(page: str, heading: str = "") -> ModuleType:
    """Execute the Python examples of a page or of one section, and return them as a module."""
    module = sys.modules[page] = ModuleType(page)
    exec(compile(examples(page, heading), page, "exec"), vars(module))
    return module


def load_program(page: str, name: str, bootstrap: str) -> ModuleType:
    """Return a guide's program as a module, whose `start()` executes the program's last statement.

    A test can thus replace the program's clients, or call its functions, before it connects.
    """
    *definitions, last = ast.parse(files(page)[name].replace("localhost:9092", bootstrap)).body
    module = sys.modules[name] = ModuleType(name)
    exec(compile(ast.Module(definitions, []), name, "exec"), vars(module))
    vars(module)["start"] = partial(
        exec, compile(ast.Module([last], []), name, "exec"), vars(module)
    )
    return module


def client_examples() -> dict[str, str]:
    """Return the example that opens each client in the reference, as a program, by file name."""
    pages = (ROOT / "docs/reference/api").glob("*.md")
    text = "".join(page.read_text(encoding="utf-8") for page in pages)
    programs = {}
    for module, name in re.findall(r"\{api\} (minikafka_client\S*) example-first\n(\w+)", text):
        docstring = inspect.getdoc(getattr(import_module(module), name)) or ""
        example = re.findall(r"(?s)\n\n(    .*?)(?:\n\n(?=\S)|\Z)", docstring)[0]
        types = set(re.findall(r"\b(?:\w+Record|NewTopic)\b", example))
        imports = [f"from minikafka_client import {each}\n" for each in sorted(types)]
        if re.search(r"\b(async|await)\b", example):
            example = f"import asyncio\nasync def main() -> None:\n{example}\nasyncio.run(main())"
        source = "".join([*imports, f"from {module} import {name}\n", textwrap.dedent(example)])
        programs[f"{module}.{name}".replace(".", "_") + ".py"] = source
    return programs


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
    text = (ROOT / "docs" / page).read_text()
    return text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
