"""Tracks a node's startup or shutdown phase, and the components that have started so far."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.runtime.memory_watch import MemoryUsage
    from minikafka.runtime.stalls import StallDetector
    from minikafka.server.dispatch.dispatcher import BrokerDispatcher
    from minikafka.server.log.directories.space_monitor import SpaceMonitor
    from minikafka.server.log.partition_log import PartitionLog
    from minikafka.server.network.listeners import Listeners
    from minikafka.server.raft_runtime.manager import RaftManager


class Phase(Enum):
    """The phases of a node's lifecycle, in order.

    `broker_state` is Kafka's BrokerState value, and `text` describes the phase to the operator.
    """

    FINDING_CLUSTER = 1, "starting: requesting the cluster id from the controllers"
    OPENING = 1, "starting: opening the log directories and the metadata log"
    REGISTERING = 1, "starting: waiting for a controller to register this broker"
    RECOVERING = 2, "starting: loading and recovering partition logs"
    UNFENCING = 2, "starting: waiting for the controller to unfence this broker"
    RUNNING = 3, "running"
    CONTROLLED_SHUTDOWN = 6, "stopping: controlled shutdown in progress"
    CLOSING = 7, "stopping: closing connections and logs"

    def __init__(self, broker_state: int, text: str) -> None:
        self.broker_state = broker_state
        self.text = text

    @property
    def is_disk_bound(self) -> bool:
        """Whether this startup or shutdown phase takes longer when more data is on disk. Such a
        phase may block the event loop.
        """
        return self in (Phase.OPENING, Phase.RECOVERING, Phase.CLOSING)


class NodeStatus:
    """A node's current startup or shutdown phase, and the components that it has started so far.

    The callbacks in `watchers` are called on each phase change. `quorum` is set once the node has
    joined the metadata quorum. `dispatcher`, which serves the client listeners, is set from the
    UNFENCING phase on. `stalls` is set once the watchdog runs. Its thread calls `keep_alive` while
    the event loop waits for a disk, so that a service manager does not kill the node for that.
    `phase` and `stalls` may be read from any thread. `space` is set once the directories are open.
    `open_logs` and `memory_usage` may be called from any thread.
    `broker_epoch` returns the epoch with which this process has registered, or -1.
    `unapplied_configs` returns, by reason, whether a stored dynamic config is not in effect.
    """

    def __init__(self) -> None:
        self.phase = Phase.OPENING
        self.watchers: list[Callable[[Phase], None]] = []
        self.quorum: RaftManager | None = None
        self.dispatcher: BrokerDispatcher | None = None
        self.listeners: list[Listeners] = []
        self.stalls: StallDetector | None = None
        self.space: SpaceMonitor | None = None
        self.broker_epoch: Callable[[], int] = lambda: -1
        self.unapplied_configs: Callable[[], dict[str, bool]] = dict
        self.open_logs: Callable[[], list[PartitionLog]] = list
        self.memory_usage: Callable[[], MemoryUsage | None] = lambda: None
        self.keep_alive: Callable[[], None] = lambda: None

    def enter(self, phase: Phase) -> None:
        self.phase = phase
        for watcher in self.watchers:
            watcher(phase)
