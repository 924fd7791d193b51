"""Tests that a broker closes its files and sockets itself, without the garbage collector.

See docs/design/platforms.md#invariants.
"""

import sys

import pytest
from harness.brokers.broker import RunningBroker, Software
from harness.brokers.churn import Churn, descriptor_count
from harness.waiting import wait_until

pytestmark = [
    pytest.mark.own_broker,
    pytest.mark.skipif(sys.platform != "linux", reason="the test reads /proc"),
]


def test_broker_leaves_no_descriptor_to_the_garbage_collector(tmp_path, monkeypatch):
    # Python warns when it frees a file, a socket or a directory listing that is still open.
    monkeypatch.setenv("PYTHONWARNINGS", "always::ResourceWarning")
    broker = RunningBroker(tmp_path, software=Software.MINIKAFKA)
    churn = Churn(broker, kept_rounds=0)
    with broker:
        churn.run_round()
        churn.run_round()
        before = descriptor_count(broker.pid)
        churn.run_round()
        churn.run_round()
        wait_until(lambda: descriptor_count(broker.pid), lambda count: count <= before)
        assert broker.stop() == 0
    assert "ResourceWarning" not in broker.output_file.read_text()
