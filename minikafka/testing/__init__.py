"""The test kit: real Kafka brokers for tests, with fault injection, a movable clock and snapshots.

    with Cluster(brokers=3) as kafka:
        with kafka.faults.kill(1):
            run_my_service(kafka.bootstrap)

See docs/testing/README.md for usage and docs/design/testing.md#the-test-kit for the design. The
modules of `node` run in each broker's process, and `processes.fork_server` runs in a separate
process. All other modules run in the test's process.

Every pytest run imports this package to load its plugin, so the public names are imported lazily.
"""

from importlib import import_module  # noqa: TID251  # Each name loads on first use.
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
    from minikafka.testing.processes.layout import KAFKA_DEFAULTS
    from minikafka.testing.state import Snapshot

__all__ = [
    "KAFKA_DEFAULTS",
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
    "KAFKA_DEFAULTS": "processes.layout",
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
