"""Request routing, deadlines and retries that all methods of the admin client share."""

from collections.abc import Callable, Mapping

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.types import Message
from minikafka_client.cluster import Cluster
from minikafka_client.cluster.versions import Request
from minikafka_client.errors import BrokerError, Closed
from minikafka_client.fetched import TopicPartition
from minikafka_client.group_coordinator import GroupCoordinator
from minikafka_client.offsets import EARLIEST, list_offsets


class AdminCalls:
    """The base class that gives the admin client's methods their request routing, deadlines and
    retries.
    """

    _cluster: Cluster

    def __init__(self, shared: Cluster | None = None) -> None:
        """Use another client's running cluster if `shared` is given."""
        self._closed = shared is None
        if shared is not None:
            self._cluster = shared

    async def _ask[R: Message, T](
        self,
        request: Request,
        response: type[R],
        read: Callable[[R], T],
        deadline: float,
        *,
        node: int | None = None,
        leader_of: TopicPartition | None = None,
    ) -> T:
        """Send an admin request, and return the result of passing its response to the function
        `read`.

        The request goes to the broker `node`, to the leader of the partition `leader_of`, or else
        to any broker. It is retried after retriable errors, including those that `read` raises.
        Brokers in ZooKeeper mode do not forward requests, so after `NOT_CONTROLLER` a request that
        may go to any broker is sent directly to the controller.
        """
        needs_controller = False

        async def attempt() -> T:
            nonlocal needs_controller
            target = node if leader_of is None else await self._leader(leader_of, deadline)
            if target is None and needs_controller:
                target = await self._controller(deadline)
            answer = await self._cluster.ask(target, request, response, deadline)
            try:
                return read(answer)
            except BrokerError as error:
                needs_controller |= error.code is ErrorCode.NOT_CONTROLLER or (
                    # This is how a standby controller rejects the requests about the quorum.
                    error.code is ErrorCode.NOT_LEADER_OR_FOLLOWER
                    and self._cluster.config.to_controllers
                )
                raise

        return await self._cluster.retry(attempt, deadline)

    async def _controller(self, deadline: float) -> int | None:
        await self._cluster.refresh([], self._remaining(deadline))
        node_id = self._cluster.controller_id
        return node_id if node_id in self._cluster.nodes else None

    async def _leader(self, topic_partition: TopicPartition, deadline: float) -> int:
        topic, number = topic_partition
        info = (await self._cluster.topic(topic, deadline)).partitions.get(number)
        if info is None:
            raise BrokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"{topic}-{number}")
        if info.leader < 0:
            raise BrokerError(ErrorCode.LEADER_NOT_AVAILABLE, f"{topic}-{number}")
        return info.leader

    async def _ask_coordinator[R: Message](
        self,
        group_id: str,
        request: Message,
        response: type[R],
        error_of: Callable[[R], int],
        timeout_ms: float | None,
    ) -> R:
        """Send a request to a group's coordinator, retry on retriable errors, and return the
        response.
        """
        deadline = self._deadline(timeout_ms)
        coordinator = GroupCoordinator(self._cluster, group_id)

        async def attempt() -> R:
            answer = await coordinator.ask(request, response, deadline)
            coordinator.check(error_of(answer))
            return answer

        return await self._cluster.retry(attempt, deadline)

    async def _resolve_earliest(
        self, offsets: Mapping[TopicPartition, int], deadline: float
    ) -> Mapping[TopicPartition, int]:
        """Return `offsets` with each `EARLIEST` replaced by its partition's log start offset."""
        asked = {TopicPartition(*each): at for each, at in offsets.items() if at == EARLIEST}
        if not asked:
            return offsets
        found = await list_offsets(self._cluster, asked, deadline)
        return {**offsets, **{each: start.offset for each, start in found.items()}}

    def _deadline(self, timeout_ms: float | None) -> float:
        if self._closed:
            raise Closed("the admin client is closed or not started: use it in `async with`")
        return self._cluster.deadline(None if timeout_ms is None else timeout_ms / 1000)

    def _remaining(self, deadline: float) -> float:
        return self._cluster.remaining(deadline)

    def _broker_ms(self, deadline: float) -> int:
        """Return the milliseconds until `deadline`, but at least 1, for the timeout field of a
        request.
        """
        return max(1, int(self._remaining(deadline) * 1000))


def check(code: int, where: str, message: str | None = None) -> None:
    """Raise BrokerError unless the error code `code` is `NONE`.

    `where` names the affected resource, such as a topic, in the error message.
    """
    if code:
        raise BrokerError(code, where, message)
