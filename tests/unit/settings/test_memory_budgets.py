"""A node's budgets follow its memory limit, unless the operator has set them."""

import pytest

from minikafka.server.network.listeners import network_limits
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.memory_budgets import (
    decompression_bytes,
    index_memory_bytes,
    login_budgets,
    memory_budgets,
)
from minikafka.server.settings.topic import TopicSettings

MIB = 1 << 20
LIMIT = "minikafka.memory.limit.bytes"
REQUESTS, COMPACTION = "queued.max.request.bytes", "log.cleaner.dedupe.buffer.size"


def on_machine(mib, values=None):
    settings = BrokerSettings.parse(values or {})
    settings.machine_memory_bytes = mib and mib * MIB
    return settings


@pytest.mark.parametrize("mib", [None, 1024, 1 << 20])
def test_nothing_changes_from_one_gibibyte_up(mib):
    assert memory_budgets(on_machine(mib)) == (256 * MIB, 128 * MIB, 1)
    assert decompression_bytes(on_machine(mib)) == 100 * MIB
    assert login_budgets(on_machine(mib)) == (1, 1)


@pytest.mark.parametrize("mib", [16, 40, 64, 128, 512, 1023])
def test_budgets_shrink_but_leave_room_for_the_largest_request(mib):
    requests, compaction, sessions = memory_budgets(on_machine(mib))
    assert MIB < requests - 100 * MIB < mib * MIB / 6
    assert MIB < compaction <= mib * MIB / 8
    assert 0 < sessions < mib / 1024 + 0.001
    assert network_limits(on_machine(mib)).queued_max_bytes == requests


def test_small_node_decompresses_less_and_keeps_fewer_logins_waiting():
    small = on_machine(128)
    assert TopicSettings.resolve({}, small).decompression_bytes == pytest.approx(22 * MIB)
    assert decompression_bytes(on_machine(16)) > 3 * MIB
    limits = network_limits(small)
    assert (int(10_000 * limits.sasl_share), int(1024 * limits.handshake_share)) == (894, 228)


def test_setting_overrides_the_machine_in_both_directions():
    assert memory_budgets(on_machine(64, {LIMIT: str(1 << 30)})).session_share == 1
    small = on_machine(4096, {LIMIT: str(64 * MIB)})
    assert memory_budgets(small) == memory_budgets(on_machine(64))


def test_value_that_the_operator_has_set_wins_even_if_it_is_the_default():
    given = {REQUESTS: str(256 * MIB), COMPACTION: str(128 * MIB)}
    assert memory_budgets(on_machine(64, given))[:2] == (256 * MIB, 128 * MIB)
    assert memory_budgets(on_machine(64, {REQUESTS: "-1"})) == memory_budgets(on_machine(64))


def test_dynamic_config_wins_and_leaves_the_other_budgets_small():
    settings = on_machine(64)
    changed = settings.with_dynamic({COMPACTION: str(20 * MIB)}, {})
    assert memory_budgets(changed) == memory_budgets(settings)._replace(compaction_bytes=20 * MIB)


def test_limit_in_megabytes_is_refused():
    with pytest.raises(SettingError, match="at least 16777216"):
        BrokerSettings.parse({LIMIT: "512"})


@pytest.mark.parametrize(
    ("mib", "index_mib"), [(64, 2), (128, 2), (532, 8), (1024, 16), (None, 16)]
)
def test_the_index_memory_rises_with_the_limit_unless_it_is_set(mib, index_mib):
    assert index_memory_bytes(on_machine(mib)) == index_mib * MIB
    assert index_memory_bytes(on_machine(mib, {"minikafka.log.index.memory.bytes": "100"})) == 100
