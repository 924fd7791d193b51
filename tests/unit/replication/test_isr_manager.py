"""An ISR change that an exception has kept from being sent does not block later ones."""

from typing import Any

import pytest
from harness.injection import InjectedError, inject
from unit.log.making import batch

from minikafka.records.batch import read_header
from minikafka.server.replication.leader import isr_manager
from minikafka.server.replication.leader.alter_partition_manager import AlterPartitionManager
from minikafka.server.replication.loop_time import loop_time_ms


async def test_unsent_change_is_proposed_again(
    simulated: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    simulated.create("t", replicas=(1, 2))
    partition, made = simulated.replicas.partition("t", 0), batch(1)
    partition.append(made, read_header(made), acks=1, wall_ms=0)
    monkeypatch.setattr(isr_manager, "loop_time_ms", lambda: loop_time_ms() + 3_600_000)
    fault = inject(monkeypatch, AlterPartitionManager, "submit")
    for _ in range(2):
        with pytest.raises(InjectedError):
            simulated.replicas.isr_manager.maybe_shrink_isr(partition)
    assert (fault.count, partition.pending_isr) == (2, None)
