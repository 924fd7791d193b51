"""Injects and removes faults in a test cluster for the console's failure demonstrations. Faults
that a test injected are left alone.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from minikafka.runtime.tasks import Scope
from minikafka.testing.active_faults import Fault
from minikafka.testing.awaitable import in_thread
from minikafka.testing.cluster import Cluster
from minikafka.testing.errors import ClusterError
from minikafka.testing.faults import Faults
from minikafka.testing.ipc.shared_files import ProducedBatch

FAULT_KINDS: Final = {
    "stop": (
        "stopped",
        "In a controlled shutdown, the broker asks the controller to move its partition "
        "leaderships to other brokers before it exits.",
    ),
    "kill": (
        "killed",
        "The process exits without warning. minikafka's controller notices the closed connection "
        "immediately, while Apache Kafka's controller waits for broker.session.timeout.ms.",
    ),
    "pause": (
        "paused",
        "As during a long garbage collection pause, the broker's connections stay open but it "
        "does not respond. The controller notices the missing heartbeats after "
        "broker.session.timeout.ms.",
    ),
    "cut": (
        "cut off",
        "Clients can reach the broker, but other nodes cannot. The broker may still believe that "
        "it is a leader, but it cannot commit records without its followers. A producer that "
        "writes to it with acks=all gets no acknowledgement.",
    ),
}
"""Maps each kind of fault to the label that is shown on the affected node and to an explanation for
the user.
"""

_Key = int | str | tuple[int | str, int]
"""Identifies a fault by its node, by a name, or by the two ends of its link, one of which may be a
client id.
"""
_WATCH: Final = "watch"


class FaultInjector:
    """Injects faults into the nodes and network links of a test cluster for one failure
    demonstration, and tracks the faults so that they can be removed.

    `labels` describes the fault of each affected node. The methods raise ClusterError on failure,
    and they run to completion even if the caller is cancelled.
    """

    def __init__(self, cluster: Cluster, scope: Scope) -> None:
        self.labels: dict[int, str] = {}
        self._cluster = cluster
        self._scope = scope
        self._faults: dict[_Key, Fault] = {}
        self._lock = asyncio.Lock()

    async def inject_fault(self, node: int, how: str) -> None:
        """Stop, kill, pause or disconnect a node, as selected by `how`, which is a key of
        `FAULT_KINDS`. Do nothing if this injector has already injected a fault into the node.
        """
        faults, others = self._cluster.faults, [n for n in self._cluster.addresses if n != node]
        begin: Callable[[int], Fault] = {
            "stop": faults.stop,
            "kill": faults.kill,
            "pause": faults.pause,
            "cut": lambda node: faults.cut(node, peers=others),
        }[how]
        if node not in self.labels:
            self.labels[node] = FAULT_KINDS[how][0]
            await self._begin(node, lambda: begin(node))

    async def block_link(self, leader: int, follower: int) -> None:
        """Block the traffic between a leader and a follower until `heal((leader, follower))` is
        called.
        """
        await self._begin(
            (leader, follower), lambda: self._cluster.faults.cut(leader, peers=follower)
        )

    async def block_client(self, client_id: str, node: int) -> None:
        """Block the traffic between the clients with an id and a node, until
        `heal((client_id, node))` is called.
        """
        await self._begin(
            (client_id, node), lambda: self._cluster.faults.cut(node, client=client_id)
        )

    async def on_requests(self, name: str, begin: Callable[[Faults], Fault]) -> None:
        """Inject the request fault that `begin` starts, until `heal(name)` is called. It replaces
        an earlier fault with that name.
        """
        await self.heal(name)
        await self._begin(name, lambda: begin(self._cluster.faults))

    async def watch_batches(self, client_id: str) -> None:
        """Empty `batches`, and collect there what the producers with an id send from now on."""
        await self.on_requests(
            _WATCH, lambda faults: faults.observe("Produce", keep_batches=True, client=client_id)
        )

    @property
    def batches(self) -> list[ProducedBatch]:
        watch = self._faults.get(_WATCH)
        return watch.batches if watch else []

    async def heal(self, *keys: _Key) -> None:
        """Remove the faults of the given nodes, names or links.

        When the cluster's last fault is removed, this waits until all replicas are in sync.
        """

        def end() -> None:
            for key in keys:
                fault = self._faults.pop(key, None)
                if isinstance(key, int):
                    self.labels.pop(key, None)
                if fault is not None:
                    fault.end()

        await self._run_shielded(end)

    async def heal_all(self) -> None:
        """Remove all faults that this object has injected into the test cluster, including any that
        are still being injected.
        """
        await self._run_shielded(lambda: None)
        await self.heal(*self._faults)

    async def _begin(self, key: _Key, begin: Callable[[], Fault]) -> None:
        await self._run_shielded(lambda: self._faults.update({key: begin()}))

    async def _run_shielded(self, call: Callable[[], None]) -> None:
        async def work() -> ClusterError | None:
            async with self._lock:
                try:
                    await in_thread(call)
                except ClusterError as error:
                    return error
            return None

        if (error := await asyncio.shield(self._scope.spawn(work(), "fault"))) is not None:
            raise error
