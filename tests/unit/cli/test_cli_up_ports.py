"""Tests how `minikafka up` chooses its default ports."""

import socket

import pytest

from minikafka.cli.commands.up import command as up
from minikafka.cli.exits import ToolError


def test_default_ports_that_are_in_use_are_skipped(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        taken = other.getsockname()[1]
        monkeypatch.setattr(up, "_DEFAULT_PORTS", [taken])
        with pytest.raises(ToolError, match="--port 0"):
            up.default_port(1)
        assert f"port {taken}" in capsys.readouterr().err
        free = up.plan(1, 0)[0].port
        monkeypatch.setattr(up, "_DEFAULT_PORTS", [taken, free])
        assert up.default_port(1) == free
