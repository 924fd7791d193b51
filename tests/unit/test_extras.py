"""Install lines, in errors and in the documentation, work although no index has minikafka."""

import re
import shlex
import tomllib
from pathlib import Path

import pytest

from minikafka.extras import REQUIREMENTS, install_hint

ROOT = Path(__file__).parents[2]
EXTRAS = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]


def declared(extra: str) -> list[str]:
    found = []
    for requirement in EXTRAS[extra]:
        own = re.fullmatch(r"minikafka\[(.*)\]", requirement)
        found += [r for name in own[1].split(",") for r in declared(name)] if own else [requirement]
    return found


@pytest.mark.parametrize("extra", REQUIREMENTS)
def test_the_hint_installs_what_the_extra_does(extra):
    name, _, command = install_hint(extra).partition(": ")
    assert name == f"the extra minikafka[{extra}]"
    assert shlex.split(command) == ["pip", "install", *declared(extra)]


def test_nothing_asks_an_index_for_minikafka():
    by_name = re.compile(r"(pip install|pipx install|uv add) (-\S+ )*['\"]?minikafka(?!\S* @ )")
    patterns = ("*.md", "docs/**/*.md", "minikafka/**/*.py", "clients/**/*.py")
    files = [path for pattern in patterns for path in ROOT.glob(pattern)]
    assert [path for path in files if by_name.search(path.read_text())] == []
