"""Tests the tab completion candidates. tests/interop/test_shells.py tests them in real shells."""

import re

import pytest

from minikafka.cli.main import USAGE_TEXT, main


def offered(line: str, capfd: pytest.CaptureFixture[str]) -> list[str]:
    assert main(["completion", "--line", f"minikafka {line}"]) == 0
    return [each.partition("\t")[0] for each in capfd.readouterr().out.splitlines()]


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("top", ["topics"]),
        ("-b host:1 gr", ["groups"]),
        ("-b ", []),
        ("topics del", ["delete", "delete-records"]),
        ("topics -b host:1 cr", ["create"]),
        ("topics create 'a b' -p 6 --repl", ["--replication-factor", "--replica-assignment"]),
        ("produce t -z ", ["none", "gzip", "snappy", "lz4", "zstd"]),
        ("configs describe --json bro", ["broker", "broker-logger"]),
        ("configs describe topic ", []),
        ("partitions reassign --from-file ", []),
        ("broker --ov", ["--override"]),
        ("completion ", ["bash", "zsh", "fish"]),
        ("nonsense 'open", []),
    ],
)
def test_completion_candidates(
    line: str, words: list[str], capfd: pytest.CaptureFixture[str]
) -> None:
    assert offered(line, capfd) == words


def test_every_command_has_options(capfd: pytest.CaptureFixture[str]) -> None:
    commands = offered("", capfd)
    assert commands == re.findall(r"^  (\S+)", USAGE_TEXT, re.MULTILINE)
    for command in set(commands) - {"version", "completion"}:
        for action in offered(f"{command} ", capfd) or [""]:
            assert offered(f"{command} {action} --", capfd), (command, action)
