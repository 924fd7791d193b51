"""Real brokers for tests, with faults, a clock that can be moved, and snapshots.

    with Cluster(brokers=3) as kafka:
        with kafka.faults.kill(1):
            run_my_service(kafka.bootstrap)

See docs/testing.md, and ADR 17 for the design. The modules here run in the test's process, but for
`fork_server`; those of `node` run in each broker's. Every pytest run imports this package for its
plugin, so the names below are imported when they are first used.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minikafka.testing.active_faults import Fault
    from minikafka.testing.client_types import (
        BlockingAdmin,
        BlockingConsumer,
        BlockingProducer,
        BlockingShareConsumer,
    )
    from minikafka.testing.clients import connect
    from minikafka.testing.cluster import Cluster
    from minikafka.testing.errors import ClusterError, WaitTimeout
    from minikafka.testing.inspection import Group, Record
    from minikafka.testing.ipc.shared_files import Event
    from minikafka.testing.ipc.specs import Member, PartitionInfo
    from minikafka.testing.processes.launcher import Launcher
    from minikafka.testing.state import Snapshot

__all__ = [
    "BlockingAdmin",
    "BlockingConsumer",
    "BlockingProducer",
    "BlockingShareConsumer",
    "Cluster",
    "ClusterError",
    "Event",
    "Fault",
    "Group",
    "Launcher",
    "Member",
    "PartitionInfo",
    "Record",
    "Snapshot",
    "WaitTimeout",
    "connect",
]

_MODULES = {
    "BlockingAdmin": "client_types",
    "BlockingConsumer": "client_types",
    "BlockingProducer": "client_types",
    "BlockingShareConsumer": "client_types",
    "Cluster": "cluster",
    "ClusterError": "errors",
    "Event": "ipc.shared_files",
    "Fault": "active_faults",
    "Group": "inspection",
    "Launcher": "processes.launcher",
    "Member": "ipc.specs",
    "PartitionInfo": "ipc.specs",
    "Record": "inspection",
    "Snapshot": "state",
    "WaitTimeout": "errors",
    "connect": "clients",
}


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    real_import = import_module(f"{__name__}.other_tools").real_import
    return getattr(real_import(f"{__name__}.{_MODULES[name]}"), name)
