"""Assigns producer ids from blocks that the controller allocates to this broker.

An id is never reused in the life of a cluster. The controller writes the end of each block to the
metadata log before it responds, and a restarted broker requests a new block.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError, error_code
from minikafka.protocol.messages.allocate_producer_ids import (
    AllocateProducerIdsRequest,
    AllocateProducerIdsResponse,
)

if TYPE_CHECKING:
    from minikafka.runtime.tasks import Scope
    from minikafka.server.broker_services.controller import Controller
    from minikafka.server.metadata.image import MetadataImage

logger = logging.getLogger("minikafka.api")

# These values match Kafka's: prefetch the next block when 100 ids are left, and retry a failed
# request after 50 ms.
_PREFETCH_BELOW = 100
_RETRY_BACKOFF_S = 0.05
_VERSION = 0


class ProducerIdManager:
    """Assigns producer ids from a block that the controller has allocated to this broker.

    The next block is requested before the current one is used up. The broker calls `start()` as
    soon as it is registered, so the first producer normally finds a block ready.
    """

    __slots__ = ("_controller", "_fetching", "_image", "_next", "_node_id", "_reserve", "_scope")

    def __init__(
        self, node_id: int, image: MetadataImage, controller: Controller, scope: Scope
    ) -> None:
        self._node_id = node_id
        self._image = image
        self._controller = controller
        self._scope = scope
        self._next = range(0)  # The unused ids of the current block.
        self._reserve: range | None = None  # The prefetched next block.
        self._fetching = False

    def start(self) -> None:
        """Request a block of producer ids from the controller, unless this broker already has
        unused ids or a request is in flight.
        """
        if not self._next:
            self._fetch()

    def next(self) -> int:
        """Return an unused producer id.

        Raises COORDINATOR_LOAD_IN_PROGRESS, which clients retry, while this broker is waiting for
        the controller to allocate more ids.
        """
        if not self._next and self._reserve is not None:
            self._next, self._reserve = self._reserve, None
        left = self._next
        if len(left) <= _PREFETCH_BELOW:
            self._fetch()
        if not left:
            raise KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        self._next = left[1:]
        return left[0]

    def _fetch(self) -> None:
        if not self._fetching and self._reserve is None:
            self._scope.keep_running(self._fetch_block, "fetch a block of producer ids")
            self._fetching = True

    async def _fetch_block(self) -> None:
        while self._reserve is None:
            try:
                self._reserve = await self._allocate_block()
            except KafkaError as error:
                # Producers that find no id get COORDINATOR_LOAD_IN_PROGRESS until this succeeds.
                logger.info("could not get producer ids from the controller, retrying: %s", error)
                await asyncio.sleep(_RETRY_BACKOFF_S)
        self._fetching = False

    async def _allocate_block(self) -> range:
        broker = self._image.brokers.get(self._node_id)
        request = AllocateProducerIdsRequest(
            broker_id=self._node_id, broker_epoch=-1 if broker is None else broker.epoch
        )
        response = await self._controller.handle(request, _VERSION, None)
        assert isinstance(response, AllocateProducerIdsResponse)
        if response.error_code:
            raise KafkaError(error_code(response.error_code))
        start = response.producer_id_start
        return range(start, start + response.producer_id_len)
