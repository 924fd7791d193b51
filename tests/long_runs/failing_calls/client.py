"""A client that repeats each request until it succeeds, and checks what the node has promised.

Its writes are idempotent, so it knows exactly what each topic must contain. It sends requests
itself, because the backoffs of a library would take most of a trial's time.
"""

from collections import Counter, defaultdict
from collections.abc import Collection
from itertools import count
from typing import Any

from harness.protocol.any_message import error_codes
from harness.protocol.peer import NOW_MS, Peer, fetch_request

from long_runs.failing_calls.node import BrokenRule, Node
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import create_topics, fetch, list_offsets, offset_commit, produce
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest
from minikafka.protocol.messages.end_txn import EndTxnRequest
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.offset_fetch import OffsetFetchRequest
from minikafka.protocol.types import Message
from minikafka.records.batch import has_valid_crc, walk
from minikafka.records.builder import build_batch
from minikafka.records.record import Record, decode_records

_NAME = "trial"
"""The id of the group, and the transactional id."""
_TIMEOUT_MS = 2000
_EARLIEST = -2


class Client:
    """`records` has the acknowledged records of each topic, except for the aborted ones."""

    def __init__(self, node: Node) -> None:
        self.records: defaultdict[str, list[Record]] = defaultdict(list)
        self.committed_offset = -1
        self.seen_errors: set[int] = set()
        self._node = node
        self._peer: Peer | None = None
        self._numbers = count(1)
        self._sequences: Counter[tuple[int, int, str]] = Counter()
        self._producer = self._transactional_producer = (-1, -1)
        self._last_writes: dict[str, Message] = {}

    def close(self) -> None:
        if self._peer is not None:
            self._peer.socket.close()
        self._peer = None

    def ask(self, request: Message, version: int, accepted: Collection[int] = ()) -> Any:
        """Return the first response that has no errors other than the `accepted` ones."""
        node, name, problem = self._node, type(request).__name__, ""

        def attempt() -> Any:
            nonlocal problem
            try:
                self._peer = self._peer or Peer(node.broker.host, node.broker.port, node.patience_s)
                response = self._peer.call(request, version)
            except TimeoutError:
                raise BrokenRule(f"the node does not answer a {name}") from None
            except OSError as error:
                problem = str(error)
                return self.close()
            errors = error_codes(response).difference(accepted)
            self.seen_errors |= errors
            problem = ", ".join(ErrorCode(code).name for code in errors)
            return None if errors else response

        return node.until(attempt, lambda: f"a {name} keeps failing: {problem}")

    def create_topic(self, name: str, configs: dict[str, str]) -> None:
        topic = create_topics.CreatableTopic(name=name, num_partitions=1, replication_factor=1)
        topic.configs = [
            create_topics.CreatableTopicConfig(name=key, value=value)
            for key, value in configs.items()
        ]
        request = create_topics.CreateTopicsRequest(topics=[topic], timeout_ms=_TIMEOUT_MS)
        self.ask(request, 4, [ErrorCode.TOPIC_ALREADY_EXISTS])

    def delete_topic(self, name: str) -> None:
        request = DeleteTopicsRequest(topic_names=[name], timeout_ms=_TIMEOUT_MS)
        self.ask(request, 5, [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION])
        del self.records[name]

    def start_producer(self) -> None:
        response = self.ask(InitProducerIdRequest(transactional_id=None), 4)
        self._producer = response.producer_id, response.producer_epoch

    def write(self, topic: str, size: int = 1000, key: bytes | None = None) -> None:
        """Write one record of `size` bytes. The default key is unique."""
        self.records[topic].append(self._write(topic, size, key, is_transactional=False))

    def transact(self, topic: str, *, commit: bool) -> None:
        """Write one record in a transaction, and commit or abort that."""
        if self._transactional_producer == (-1, -1):
            self.ask(FindCoordinatorRequest(key_type=1, coordinator_keys=[_NAME]), 6)
            start = InitProducerIdRequest(transactional_id=_NAME, transaction_timeout_ms=600_000)
            response = self.ask(start, 4)
            self._transactional_producer = response.producer_id, response.producer_epoch
        record = self._write(topic, 1000, None, is_transactional=True)
        end = EndTxnRequest(transactional_id=_NAME, committed=commit)
        end.producer_id, end.producer_epoch = self._transactional_producer
        response = self.ask(end, 5)
        self._transactional_producer = response.producer_id, response.producer_epoch
        self.records[topic] += [record] if commit else []

    def _write(self, topic: str, size: int, key: bytes | None, *, is_transactional: bool) -> Record:
        number = next(self._numbers)
        name = b"%07d " % number
        record = Record(-1, NOW_MS + 10 * number, key or name, name * (size // len(name)))
        producer_id, epoch = self._transactional_producer if is_transactional else self._producer
        batch = build_batch(
            [(record.timestamp, record.key, record.value, ())],
            producer_id=producer_id,
            producer_epoch=epoch,
            base_sequence=self._sequences[producer_id, epoch, topic],
            transactional=is_transactional,
        )
        self._sequences[producer_id, epoch, topic] += 1
        partitions = [produce.PartitionProduceData(records=batch)]
        self._last_writes[topic] = produce.ProduceRequest(
            transactional_id=_NAME if is_transactional else None,
            acks=-1,
            timeout_ms=_TIMEOUT_MS,
            topic_data=[produce.TopicProduceData(name=topic, partition_data=partitions)],
        )
        return record._replace(offset=self.send_last_write(topic))

    def send_last_write(self, topic: str) -> int:
        """Send the topic's latest batch, possibly again, and return its offset."""
        response = self.ask(self._last_writes[topic], 12)
        return int(response.responses[0].partition_responses[0].base_offset)

    def commit_offset(self, topic: str) -> None:
        offset = next(self._numbers)
        partitions = [offset_commit.OffsetCommitRequestPartition(committed_offset=offset)]
        topics = [offset_commit.OffsetCommitRequestTopic(name=topic, partitions=partitions)]
        self.ask(FindCoordinatorRequest(coordinator_keys=[_NAME]), 6)
        self.ask(offset_commit.OffsetCommitRequest(group_id=_NAME, topics=topics), 8)
        self.committed_offset = offset

    def fetch_committed_offset(self) -> int:
        topics = self.ask(OffsetFetchRequest(group_id=_NAME, topics=None), 7).topics
        return int(topics[0].partitions[0].committed_offset) if topics else -1

    def offset_at(self, topic: str, timestamp: int) -> int:
        partitions = [list_offsets.ListOffsetsPartition(timestamp=timestamp)]
        topics = [list_offsets.ListOffsetsTopic(name=topic, partitions=partitions)]
        response = self.ask(list_offsets.ListOffsetsRequest(replica_id=-1, topics=topics), 7)
        return int(response.topics[0].partitions[0].offset)

    def read(self, topic: str) -> list[Record]:
        """Return what a consumer with `read_committed` gets from a topic's start to its end."""
        records: list[Record] = []
        offset = 0

        def read_more() -> bool:
            nonlocal offset
            while (fetched := self._fetch(topic, offset)).records:
                # Each transaction has one record.
                aborted = {each.first_offset for each in fetched.aborted_transactions or ()}
                for position, header in walk(fetched.records):
                    batch = fetched.records[position : position + header.size_bytes]
                    if not has_valid_crc(batch) or header.next_offset <= offset:
                        raise BrokenRule(f"the node serves a wrong batch of {topic} at {offset}")
                    if not header.is_control and header.base_offset not in aborted:
                        records.extend(decode_records(batch))
                    offset = header.next_offset
            if fetched.error_code:  # Retention has deleted the records.
                offset = self.offset_at(topic, _EARLIEST)
                return False
            return bool(offset >= fetched.high_watermark)

        self._node.until(read_more, lambda: f"a consumer of {topic} stays at offset {offset}")
        return records

    def _fetch(self, topic: str, offset: int) -> Any:
        partitions = [fetch.FetchPartition(fetch_offset=offset, partition_max_bytes=2 << 20)]
        wanted = fetch.FetchTopic(topic=topic, partitions=partitions)
        request = fetch_request(wanted, isolation_level=1)
        return self.ask(request, 12, [ErrorCode.OFFSET_OUT_OF_RANGE]).responses[0].partitions[0]
