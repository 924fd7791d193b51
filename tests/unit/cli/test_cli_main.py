"""Tests command dispatch, the top-level help and exit statuses."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from minikafka.cli.main import main

TOOLS = ("produce", "consume", "topics", "groups", "configs", "cluster", "storage", "dump-log")
PROJECT = Path(__file__).parents[3]
WITHOUT_SDK = """
import sys
from minikafka.cli.main import main
code = main({words!r})
heavy = {{"minikafka_client", "minikafka.server", "minikafka.protocol", "asyncio"}}
assert not heavy & set(sys.modules), heavy & set(sys.modules)
sys.exit(code)
"""


def test_help_names_every_tool(capfd: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    shown = capfd.readouterr().out
    assert all(f"  {tool} " in shown for tool in TOOLS)


def test_help_is_aligned_in_columns(capfd: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    first_columns = re.findall(r"^  \S+ +", capfd.readouterr().out, re.MULTILINE)
    assert len(set(map(len, first_columns))) == 1


def test_version_is_printed(capfd: pytest.CaptureFixture[str]) -> None:
    assert main(["version"]) == 0
    assert capfd.readouterr().out.startswith("minikafka ")


def test_unknown_command_is_rejected(capfd: pytest.CaptureFixture[str]) -> None:
    assert main(["prodcue"]) == 2
    assert "prodcue" in capfd.readouterr().err


@pytest.mark.parametrize("words", [["--help"], ["version"], *([tool, "--help"] for tool in TOOLS)])
def test_help_does_not_import_slow_modules(words: list[str]) -> None:
    script = WITHOUT_SDK.format(words=words)
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, check=False, cwd=PROJECT
    )
    assert done.returncode == 0, done.stderr.decode()
    assert done.stdout


@pytest.mark.parametrize(
    "words",
    [
        ["topics"],
        ["topics", "drop"],
        ["produce"],
        ["produce", "t", "-X", "nonsense=1"],
        ["produce", "t", "-b", "nowhere"],
        ["produce", "t", "-D", ""],
        ["produce", "t", "-f", "%s"],
        ["produce", "t", "-X", "acks=1", "-X", "enable.idempotence=true"],
        ["consume"],
        ["consume", "t", "-o", "someday"],
        ["consume", "t", "-o", "stored"],
        ["consume", "t", "-G", "g", "-p", "0"],
        ["consume", "t", "-G", "g", "-o", "5"],
        ["consume", "t", "-f", "%y"],
        ["consume", "t", "--json", "-f", "%s"],
        ["groups", "reset-offsets", "g"],
        ["groups", "reset-offsets", "g", "--to-latest", "--to-earliest"],
        ["configs", "describe", "planet", "earth"],
        ["storage", "format"],
        ["dump-log"],
        ["dump-log", "--offsets-decoder", "--cluster-metadata-decoder", "x.log"],
    ],
)
def test_invalid_arguments_exit_with_status_2(
    words: list[str], capfd: pytest.CaptureFixture[str]
) -> None:
    assert main(words) == 2
    printed, message = capfd.readouterr()
    assert printed == ""
    assert f"minikafka {words[0]}" in message


def test_missing_file_is_reported(capfd: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    path = tmp_path / "00000000000000000000.log"
    assert main(["dump-log", str(path)]) == 1
    assert capfd.readouterr().err == f"minikafka dump-log: {path}: No such file or directory\n"


@pytest.mark.parametrize("module", ["main", "commands.start_container.command"])
def test_starting_a_command_resolves_no_slow_lazy_import(module: str) -> None:
    slow = "{'asyncio', 'logging', 'minikafka.server'}"
    program = f"import sys, minikafka.cli.{module}; print(*{slow} & sys.modules.keys())"
    assert subprocess.check_output([sys.executable, "-c", program], text=True).split() == []
