"""Tests broker sessions with messages that are late, or that come from an earlier process."""

from types import SimpleNamespace
from uuid import UUID

import pytest

from minikafka.server.controller_core.nodes.sessions import Absence, BrokerSessions

TIMEOUT_MS, INTERVAL_MS = 9_000, 2_000
EPOCH = 5
BROKER = SimpleNamespace(broker_id=1, epoch=EPOCH, fenced=False)
NOBODY = (-1, 0)


@pytest.fixture
def sessions():
    return BrokerSessions(TIMEOUT_MS, INTERVAL_MS, None)


def test_broker_without_a_session_has_reported_nothing_and_has_expired(sessions):
    sessions.release(1, EPOCH)
    sessions.observe({1: Absence(EPOCH, 0)}, NOBODY)
    assert (sessions.metadata_offset(1), sessions.shutdown_offset(1)) == (-1, -1)
    assert not sessions.is_damaged(1, UUID(int=1), 0)
    assert sessions.await_absent([BROKER], TIMEOUT_MS) is None
    assert sessions.expired([BROKER], 0) is BROKER


def test_session_of_an_earlier_process_does_not_count(sessions):
    sessions.touch(1, EPOCH - 1, 0)
    assert not sessions.has_session(1, EPOCH, 0)
    assert sessions.expired([BROKER], 0) is BROKER


@pytest.mark.parametrize("finish", [BrokerSessions.end, BrokerSessions.release])
def test_only_the_current_process_gives_up_its_id(sessions, finish):
    sessions.touch(1, EPOCH, 0)
    finish(sessions, 1, EPOCH - 1)
    assert sessions.has_session(1, EPOCH, 0)
    finish(sessions, 1, EPOCH)
    assert not sessions.has_session(1, EPOCH, 0)


def test_late_heartbeat_does_not_lower_the_metadata_offset(sessions):
    sessions.touch(1, EPOCH, 0, 20)
    sessions.touch(1, EPOCH, 0, 10)
    assert sessions.metadata_offset(1) == 20


def test_shutdown_waits_for_the_offset_of_its_first_heartbeat(sessions):
    """Otherwise the other brokers would never catch up with a busy metadata log."""
    sessions.touch(1, EPOCH, 0)
    sessions.set_shutdown_offset(1, 10)
    sessions.set_shutdown_offset(1, 20)
    assert sessions.shutdown_offset(1) == 10


@pytest.mark.parametrize("heartbeats_ms", [[5_000], [0, 20_000]], ids=["failover", "outage"])
def test_gap_that_is_no_heartbeat_interval_does_not_delay_fencing(sessions, heartbeats_ms):
    sessions.begin([BROKER], 0)
    for now_ms in heartbeats_ms:
        sessions.touch(1, EPOCH, now_ms)
    sessions.observe({1: Absence(EPOCH, heartbeats_ms[-1])}, NOBODY)
    assert sessions.next_expiry_ms([BROKER]) == heartbeats_ms[-1] + 2_500


def test_former_controllers_absence_counts_from_the_end_of_a_pause(sessions):
    sessions.begin([BROKER], 1_000)
    sessions.observe({1: Absence(EPOCH, 100, resumed_ms=4_000)}, (1, 0))
    assert sessions.next_expiry_ms([BROKER]) == 6_000
