"""The schema of metadata record type 17, which fences or unfences a broker, or changes its shutdown
state or log directories.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int8, Int32, Int64, Message, Uuid, tag


class BrokerRegistrationChangeRecord(Message, api_key=17, versions=(0, 3), flexible=0):
    broker_id: Int32 = 0
    broker_epoch: Int64 = 0
    # 1 fences the broker, and -1 unfences it. 0 keeps its state.
    fenced: Annotated[Int8, tag(0, 0)] = 0
    # 1 starts a controlled shutdown. 0 keeps the broker's state.
    in_controlled_shutdown: Annotated[Int8, tag(1, 1)] = 0
    # The directories that remain after one has failed. An empty list keeps the registered ones.
    log_dirs: Annotated[list[Uuid], tag(2, 2)] = FRESH
    # These directories take no new replicas. Null keeps the registered list.
    cordoned_log_dirs: Annotated[list[Uuid] | None, tag(3, 3)] = None
