"""A producer with explicit sequence numbers and no retries, to show how a broker checks them."""

from typing import Final, Self

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.init_producer_id import (
    InitProducerIdRequest,
    InitProducerIdResponse,
)
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from minikafka.records.builder import build_batch
from minikafka.runtime.clock import WallClock
from minikafka.sim.node import PORT

_TIMEOUT_S: Final = 10
_LAST_VERSION_WITH_TOPIC_NAMES: Final = 12


class RawProducer:
    """A producer that writes single-record batches, with sequence numbers that the caller chooses,
    to partition 0 of an experiment's topic.
    """

    def __init__(self, channel: Channel, producer_id: int) -> None:
        self._channel = channel
        self._producer_id = producer_id

    @classmethod
    async def connect(cls, cluster: SimulatedCluster) -> Self:
        """Connect to broker 1 and obtain a producer id."""
        channel = await open_channel(cluster.host(1), PORT, client_id="raw", timeout_s=_TIMEOUT_S)
        request = InitProducerIdRequest(transactional_id=None)
        while (
            response := await channel.call(request, InitProducerIdResponse, _TIMEOUT_S)
        ).error_code:
            pass  # The broker is still waiting for its first block of producer ids.
        return cls(channel, response.producer_id)

    async def send(self, value: bytes, sequence: int, epoch: int = 0) -> tuple[ErrorCode, int]:
        """Send one batch, and return the error code and base offset from the response."""
        batch = build_batch(
            [(WallClock().now_ms(), None, value, ())],
            producer_id=self._producer_id,
            producer_epoch=epoch,
            base_sequence=sequence,
        )
        topic = TopicProduceData(name=TOPIC, partition_data=[PartitionProduceData(records=batch)])
        request = ProduceRequest(acks=-1, timeout_ms=1000 * _TIMEOUT_S, topic_data=[topic])
        response = await self._channel.call(
            request, ProduceResponse, _TIMEOUT_S, at_most=_LAST_VERSION_WITH_TOPIC_NAMES
        )
        partition = response.responses[0].partition_responses[0]
        return ErrorCode(partition.error_code), partition.base_offset
