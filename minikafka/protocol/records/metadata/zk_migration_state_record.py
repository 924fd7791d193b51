"""The schema of metadata record type 21, which marks the start or end of a migration from
ZooKeeper.

It occurs only in logs from before Kafka 4.0.
"""

from __future__ import annotations

from minikafka.protocol.types import Int8, Message


class ZkMigrationStateRecord(Message, api_key=21, versions=(0, 0), flexible=0):
    zk_migration_state: Int8 = 0
