"""Tests how `minikafka up` chooses its ports."""

import socket
from contextlib import ExitStack

import pytest
from harness.brokers.broker import free_port_for_up

from minikafka.cli.commands.up import command as up
from minikafka.cli.commands.up.arguments import parser
from minikafka.cli.commands.up.options import check_options
from minikafka.cli.exits import ToolError
from minikafka.runtime.ports import CAN_RESERVE_PORTS


def test_default_ports_that_are_in_use_are_skipped(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        taken = other.getsockname()[1]
        monkeypatch.setattr(up, "_DEFAULT_PORTS", [taken])
        with pytest.raises(ToolError, match="--port 0"):
            up.default_port(1)
        assert f"port {taken}" in capsys.readouterr().err
        free = free_port_for_up()
        monkeypatch.setattr(up, "_DEFAULT_PORTS", [taken, free])
        assert up.default_port(1) == free


@pytest.mark.skipif(not CAN_RESERVE_PORTS, reason="only Linux can reserve ports")
def test_a_second_cluster_skips_the_ports_of_brokers_that_have_not_started(monkeypatch):
    options = check_options(parser().parse_args(["--brokers=2", "--port=0", "--metrics-port=0"]))
    with ExitStack() as running:
        ports = [port for broker in up._choose_ports(options, running) for port in broker[1:]]
        assert len(set(ports)) == 6
        monkeypatch.setattr(up, "_PORTS", sorted(ports))
        with pytest.raises(ToolError, match="too few free ports"):
            up._choose_ports(
                check_options(parser().parse_args(["--brokers=1", "--port=0"])), running
            )
