"""Decides what happens to a batch after its Produce request has finished.

* If the batch was written, now or by an earlier attempt, it is complete.
* After a retriable error or a lost response, it is retried with backoff until it expires.
* If it is too large, its halves are retried (KIP-126), so only an oversized record fails.
* If some records are invalid (KIP-467), those records fail and the others are retried.
* If it is out of sequence, it is retried, in a new epoch unless an earlier batch explains the
  error.
* After any other error, the batch fails.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.produce import PartitionProduceResponse
from minikafka.records.builder import key_and_value
from minikafka_client.cluster import Cluster
from minikafka_client.errors import BrokerError, ClientError
from minikafka_client.producer.batch import ProducerBatch
from minikafka_client.producer.delivery import Delivery
from minikafka_client.producer.incomplete_batches import IncompleteBatches
from minikafka_client.producer.partition_queue import PartitionQueue

logger = logging.getLogger(__name__)

_WRITTEN: Final = (ErrorCode.NONE, ErrorCode.DUPLICATE_SEQUENCE_NUMBER)
_OUT_OF_SEQUENCE: Final = (ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.UNKNOWN_PRODUCER_ID)
_SIZE_SETTINGS: Final = {
    ErrorCode.MESSAGE_TOO_LARGE: (
        "the topic's max.message.bytes (by default the broker's message.max.bytes)"
    ),
    ErrorCode.RECORD_LIST_TOO_LARGE: "the topic's segment.bytes",
}
_WARN_AFTER_S: Final = 1.0
"""How long a batch must have been retried before a message is logged. Brief retries are normal
during a leader change.
"""


class ResponseHandler:
    """Completes, retries, splits or fails a producer's batches according to the Produce responses.

    `refresh_metadata` is called with the name of each topic whose metadata seems to be outdated.
    """

    def __init__(
        self,
        cluster: Cluster,
        incomplete: IncompleteBatches,
        refresh_metadata: Callable[[str], None],
    ) -> None:
        self._cluster = cluster
        self._incomplete = incomplete
        self._refresh_metadata = refresh_metadata
        self._loop = asyncio.get_running_loop()
        self._warned: set[PartitionQueue] = set()
        self._sent_records = cluster.metrics.counter("record-send-total")
        self._sent_batches = cluster.metrics.counter("batch-send-total")
        self._retried_records = cluster.metrics.counter("record-retry-total")
        self._latency = cluster.metrics.latency("delivery-latency")

    def handle(
        self, queue: PartitionQueue, batch: ProducerBatch, response: PartitionProduceResponse
    ) -> None:
        """Complete, retry or fail an in-flight batch according to the broker's response."""
        if response.error_code not in _WRITTEN:
            queue.requeue(batch)
            if not batch.done:
                self._handle_error(queue, batch, response)
            return
        if 0 <= response.base_offset <= queue.last_base_offset:
            # The offset did not advance, so the topic may have been recreated with other
            # partitions.
            self._refresh_metadata(queue.topic)
        queue.last_base_offset = batch.base_offset = response.base_offset
        batch.append_time_ms = response.log_append_time_ms
        self.acknowledge(queue, batch)

    def acknowledge(self, queue: PartitionQueue, batch: ProducerBatch) -> None:
        """Mark an in-flight batch as successfully written and complete it."""
        queue.acknowledged(batch, self._loop.time())
        self._warned.discard(queue)
        self._sent_records.value += batch.record_count
        self._sent_batches.value += 1
        self._latency.record(self._loop.time() - batch.created)
        self._incomplete.complete(batch)

    def handle_no_response(
        self, queue: PartitionQueue, batch: ProducerBatch, error: ClientError
    ) -> None:
        """Retry or fail a batch whose request was lost or could not be sent."""
        queue.requeue(batch)
        if not error.retriable:
            self._incomplete.complete(batch, error)
        elif not batch.done:
            self._refresh_metadata(queue.topic)
            self._back_off(queue, batch, error)

    def handle_oversized(self, queue: PartitionQueue, batch: ProducerBatch) -> None:
        """Split or fail a batch that does not fit into `max_request_bytes` even on its own."""
        queue.requeue(batch)
        if not batch.done:
            setting = "max_request_bytes (max.request.size)"
            self._handle_too_large(queue, batch, ErrorCode.MESSAGE_TOO_LARGE, setting)

    def _handle_error(
        self, queue: PartitionQueue, batch: ProducerBatch, response: PartitionProduceResponse
    ) -> None:
        error = BrokerError(response.error_code, batch.location, response.error_message)
        if error.code in _OUT_OF_SEQUENCE and batch.sequence >= 0:
            if queue.peek() is batch:
                queue.sequence_rejected = True
                if not queue.has_gap:
                    self._back_off(queue, batch, error)
        elif error.code in _SIZE_SETTINGS:
            self._handle_too_large(queue, batch, error.code, _SIZE_SETTINGS[error.code])
        elif error.retriable:
            if error.code.refreshes_metadata:
                self._refresh_metadata(queue.topic)
            self._back_off(queue, batch, error)
        else:
            self._fail_invalid_records(queue, batch, response, error)

    def _back_off(self, queue: PartitionQueue, batch: ProducerBatch, error: ClientError) -> None:
        self._retried_records.value += batch.record_count
        for delayed in (*queue.retries, *queue.unsent):
            delayed.last_error = error
        now = self._loop.time()
        if now - batch.created >= _WARN_AFTER_S and queue not in self._warned:
            self._warned.add(queue)
            logger.warning(
                "cannot write to %s on broker %d, retrying until delivery_timeout_ms: %s",
                *(batch.location, queue.leader, error),
            )
        if queue.not_before <= now:
            queue.backoff = queue.backoff or self._cluster.backoff()
            queue.not_before = now + queue.backoff.next_delay_s()

    def _handle_too_large(
        self, queue: PartitionQueue, batch: ProducerBatch, code: ErrorCode, setting: str
    ) -> None:
        if batch.record_count > 1:
            queue.max_batch_bytes = min(queue.max_batch_bytes, batch.size_bytes // 2)
            self._split(queue, batch, [batch.record_count // 2])
            return
        _, value = key_and_value(batch.payloads[0])
        reason = (
            f"a record of {len(value or b'')} bytes ({len(batch.encoded)} as sent) "
            f"exceeds {setting}: raise that limit, or use compression"
        )
        self._incomplete.complete(batch, BrokerError(code, batch.location, reason))

    def _fail_invalid_records(
        self,
        queue: PartitionQueue,
        batch: ProducerBatch,
        response: PartitionProduceResponse,
        error: BrokerError,
    ) -> None:
        """Fail the records that the broker has reported as invalid.

        If the response does not identify any records, fail the whole batch.
        """
        count = batch.record_count
        reasons = {
            each.batch_index: each.batch_index_error_message or error.message
            for each in response.record_errors
            if 0 <= each.batch_index < count
        }
        if not reasons:
            self._incomplete.complete(batch, error)
            return
        cuts = [index for index in range(1, count) if (index in reasons) != (index - 1 in reasons)]
        for start, part in self._split(queue, batch, cuts).items():
            if start in reasons:
                invalid = BrokerError(error.code, batch.location, reasons[start])
                self._incomplete.complete(part, invalid)

    def _split(
        self, queue: PartitionQueue, batch: ProducerBatch, cuts: list[int]
    ) -> dict[int, ProducerBatch]:
        parts = queue.split(batch, cuts)
        deliveries: list[Delivery] = []
        for part in parts.values():
            self._incomplete.add(part)
            self._incomplete.size_bytes += part.size_bytes
            deliveries += map(part.delivery, range(part.record_count))
        self._incomplete.forward(batch, deliveries)
        return parts
