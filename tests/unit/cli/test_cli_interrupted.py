"""Tests Ctrl-C while a command is still importing its modules."""

import sys
from types import ModuleType

import pytest

from minikafka import commands


@pytest.mark.parametrize("command", [commands.minikafka, commands.minikafka_broker])
def test_interrupted_import_exits_without_a_traceback(
    command: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Interrupted(ModuleType):
        def __getattr__(self, name: str) -> object:
            raise KeyboardInterrupt

    for name in ("minikafka.cli.main", "minikafka.server.node.main"):
        monkeypatch.setitem(sys.modules, name, Interrupted(name))
    assert callable(command)
    assert command() == 130
