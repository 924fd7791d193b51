"""Tests that the install instructions in errors and docs work although minikafka is on no index."""

import re
import shlex
import sys
import tomllib
from pathlib import Path

import pytest

from minikafka.experiments.errors import missing_extra
from minikafka.extras import REQUIREMENTS, install_hint
from minikafka.records.compression import CODEC_MODULES

ROOT = Path(__file__).parents[2]
EXTRAS = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]


def declared(extra: str) -> list[str]:
    found = []
    for requirement in EXTRAS[extra]:
        own = re.fullmatch(r"minikafka\[(.*)\]", requirement)
        found += [r for name in own[1].split(",") for r in declared(name)] if own else [requirement]
    return found


@pytest.mark.parametrize("extra", REQUIREMENTS)
def test_hint_installs_the_requirements_of_the_extra(extra):
    name, _, command = install_hint(extra).partition(": ")
    assert name == f"the extra minikafka[{extra}]"
    assert shlex.split(command) == ["pip", "install", *declared(extra)]


def test_an_experiment_asks_only_for_the_package_that_it_lacks():
    *command, requirement = shlex.split(str(missing_extra("matplotlib")).partition(": ")[2])
    assert command == ["pip", "install"]
    assert requirement.startswith("matplotlib")
    assert requirement in declared("bench")


def test_a_plain_installation_has_the_codecs_that_check_batches():
    required = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    for module in CODEC_MODULES:
        assert any(each.startswith(module) and ";" not in each for each in required)


def test_no_instruction_installs_minikafka_from_an_index():
    by_name = re.compile(r"(pip install|pipx install|uv add) (-\S+ )*['\"]?minikafka(?!\S* @ )")
    patterns = ("*.md", "docs/**/*.md", "minikafka/**/*.py", "clients/**/*.py")
    files = [path for pattern in patterns for path in ROOT.glob(pattern)]
    assert [path for path in files if by_name.search(path.read_text())] == []


def test_every_instruction_that_creates_an_environment_names_the_python():
    creating = re.compile(
        r".*(?:-m venv|pipx (?:install|run) |uvx --.* minikafka|uv tool install ).*"
    )
    pages = [ROOT / "README.md", ROOT / "bench/README.md", *ROOT.glob("docs/**/*.md")]
    lines = [line for page in pages for line in creating.findall(page.read_text())]
    assert lines
    assert [line for line in lines if "3.15" not in line] == []


(AIOHTTP,) = EXTRAS["console"]
WITH = f'--with "{AIOHTTP}"'


@pytest.mark.parametrize(
    ("prefix", "marker", "instruction"),
    [
        ("project/.venv", "pyvenv.cfg", f'pip install "{AIOHTTP}"'),
        (
            "pipx/venvs/minikafka",
            "pipx_metadata.json",
            f'pipx inject minikafka "{AIOHTTP}"',
        ),
        ("pipx/venvs/my-app", "pipx_metadata.json", f'pipx inject my-app "{AIOHTTP}"'),
        ("pipx/.cache/793c0b", "pipx_metadata.json", f"repeat your `pipx run` command with {WITH}"),
        (
            "uv/tools/minikafka",
            "uv-receipt.toml",
            f"repeat your `uv tool install` command with {WITH}",
        ),
        ("uv/archive-v0/d7LH2H", "pyvenv.cfg", f"repeat your `uvx` command with {WITH}"),
    ],
)
def test_hint_matches_the_installer(tmp_path, monkeypatch, prefix, marker, instruction):
    environment = tmp_path / prefix
    environment.mkdir(parents=True)
    (environment / marker).touch()
    monkeypatch.setattr(sys, "prefix", str(environment))

    assert install_hint("console") == f"the extra minikafka[console]: {instruction}"


def test_hint_names_uv_in_an_environment_that_uv_created(tmp_path, monkeypatch):
    (tmp_path / "pyvenv.cfg").write_text("home = /usr/bin\nuv = 0.9.0\n")
    monkeypatch.setattr(sys, "prefix", str(tmp_path))

    assert f': uv pip install --python "{tmp_path}" "aiohttp' in install_hint("console")


def test_extra_all_installs_every_optional_feature():
    features = EXTRAS.keys() - {"all", "test"}
    assert set(declared("all")) == {each for extra in features for each in declared(extra)}
