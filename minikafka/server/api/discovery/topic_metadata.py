"""A cache of the encoded topic entries of Metadata responses.

Clients request metadata often, and encoding 10,000 partitions individually blocks the event loop
(`python -m bench.storage --only wide-requests`). A topic is therefore encoded once and reused until
the topic or a broker changes. Most partitions differ from another partition only in their index, so
they share its encoded bytes too.
"""

from collections.abc import Callable, Iterable
from functools import lru_cache
from struct import Struct
from typing import NamedTuple

from minikafka.protocol.acls import ResourceType
from minikafka.protocol.encoding import compile_element_encoder
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.ids import NO_LEADER
from minikafka.protocol.messages.metadata import (
    MetadataResponse,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from minikafka.protocol.topic_names import INTERNAL_TOPICS
from minikafka.protocol.types import EncodedArray
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.api.discovery.listener_view import ListenerView
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.metadata.image import PartitionImage, TopicImage

_VERSION_OF_LISTENER_ERRORS = 6
_VERSION_OF_TAGS = 9
_HIDDEN_TOPIC_ERRORS = (ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
_WORK_PER_STEP = 2000
"""The amount of work, about 1 ms, that the broker spends on encoding a Metadata response before it
lets other requests run.

One unit of work is the cost of reusing the encoded bytes of one partition.
"""
_WORK_OF_FINDING = 2
_WORK_OF_ENCODING = 20
_layout_of = lru_cache(Struct)
_INDEX = slice(2, 6)
"""The position of the partition index within an encoded partition entry of a Metadata response. The
position is the same in all API versions.
"""
_MAX_VARIANTS = 8


class _PartitionTemplate(NamedTuple):
    """The encoded bytes of `partition`, split into the parts before and after the partition index.

    `pack(before, index, after)` encodes another partition that differs only in its index.
    """

    partition: PartitionImage
    pack: Callable[[bytes, int, bytes], bytes]
    before: bytes
    after: bytes


class TopicMetadata:
    """Encodes topics for the API version and listener of one Metadata request.

    Requests with the same version and the same view of the brokers share the cache in
    `services.encoded_topics`. The cached bytes do not depend on the client's principal, because the
    authorized operations are inserted afterwards.
    """

    def __init__(self, context: RequestContext, with_operations: bool) -> None:
        self.view = ListenerView(context)
        self._context = context
        self._with_operations = with_operations
        self._templates: dict[tuple[int, ...], _PartitionTemplate] = {}
        self._encode_topic, self._encode_partition = (
            compile_element_encoder(MetadataResponse, element, context.version)
            for element in (MetadataResponseTopic, MetadataResponsePartition)
        )
        variants, topics = context.services.encoded_topics, context.services.image.topics
        self._variant = context.version, self.view.fingerprint()
        known = variants.pop(self._variant, {})
        if len(known) > len(topics):
            known = {name: known[name] for name in known if name in topics}
        self._known = variants[self._variant] = known
        if len(variants) > _MAX_VARIANTS:
            del variants[next(iter(variants))]

    def encode(self, answers: Iterable[TopicImage | MetadataResponseTopic]) -> EncodedArray:
        """Return the encoded `topics` array of a Metadata response, reusing the cached bytes of
        unchanged topics.
        """
        encoded = EncodedArray()
        for answer in answers:
            if isinstance(answer, MetadataResponseTopic):
                data, is_visible = (
                    self._encoded(answer),
                    answer.error_code not in _HIDDEN_TOPIC_ERRORS,
                )
            else:
                if not self._is_known(answer):
                    run_to_completion(self.prepare([answer]))
                data, is_visible = self._known[answer.name][1], True
            if self._with_operations and is_visible:
                data = self._put_operations(data, answer.name or "")
            encoded.append(data)
        return encoded

    def _encoded(self, answer: MetadataResponseTopic) -> bytes:
        encoded: list[bytes] = []
        self._encode_topic(answer, encoded.append)
        return encoded[0]

    def _put_operations(self, topic: bytes, name: str) -> bytes:
        """Return a copy of an encoded topic entry of a Metadata response, with the client's
        authorized operations filled in.

        The operations are the entry's last field, followed only by the tag count in flexible
        versions.
        """
        operations = self._context.caller.authorized_operations(ResourceType.TOPIC, name)
        end = len(topic) - (self._context.version >= _VERSION_OF_TAGS)
        return topic[: end - 4] + operations.to_bytes(4) + topic[end:]

    def prepare(self, topics: Iterable[TopicImage]) -> Steps[None]:
        """Encode the Metadata response entry of each topic that is not cached or has changed since
        it was cached, and cache the result.

        The generator yields whenever the caller should let other requests run. It stops early
        if a broker's registration changed while the generator was suspended.
        """
        work, last = 0, None
        for current in topics:
            if self._is_known(current):
                continue
            topic, partitions = current.copy(), EncodedArray()
            for index in sorted(topic.partitions):
                if (partition := topic.partitions[index]) is not last:
                    last, key = partition, (partition.partition_epoch, *partition.replicas)
                    template = self._templates.get(key)
                    if template is None or template.partition != partition:
                        template = self._templates[key] = self._build_template(partition)
                        work += _WORK_OF_ENCODING
                    _, pack, before, after = template
                    work += _WORK_OF_FINDING
                partitions.append(pack(before, index, after))
                work += 1
                if work >= _WORK_PER_STEP:
                    work = 0
                    yield
                    if self.view.fingerprint() != self._variant[1]:
                        return
            answer = MetadataResponseTopic(
                name=topic.name,
                topic_id=topic.topic_id,
                is_internal=topic.name in INTERNAL_TOPICS,
                partitions=partitions,
            )
            self._known[topic.name] = topic, self._encoded(answer)

    def _build_template(self, partition: PartitionImage) -> _PartitionTemplate:
        encoded: list[bytes] = []
        self._encode_partition(_partition(self._context, partition, self.view), encoded.append)
        before, after = encoded[0][: _INDEX.start], encoded[0][_INDEX.stop :]
        return _PartitionTemplate(
            partition, _layout_of(f">{len(before)}si{len(after)}s").pack, before, after
        )

    def _is_known(self, topic: TopicImage) -> bool:
        if topic.name not in self._known:
            return False
        known = self._known[topic.name][0]
        # Partitions are immutable, so most of these comparisons are fast identity checks.
        return known.topic_id.int == topic.topic_id.int and known.partitions == topic.partitions


def _partition(
    context: RequestContext, partition: PartitionImage, view: ListenerView
) -> MetadataResponsePartition:
    replicas, isr = partition.replicas, partition.isr
    if context.version == 0:
        # Version 0 lists only reachable replicas and reports an error if any were omitted.
        replicas, isr = view.reachable(replicas), view.reachable(isr)
    leader = view.leader(partition)
    return MetadataResponsePartition(
        error_code=int(_partition_error(context, partition, leader, replicas, isr, view)),
        leader_id=leader,
        leader_epoch=partition.leader_epoch,
        replica_nodes=replicas,
        isr_nodes=isr,
        offline_replicas=view.offline_replicas(partition),
    )


def _partition_error(
    context: RequestContext,
    partition: PartitionImage,
    leader: int,
    replicas: list[int],
    isr: list[int],
    view: ListenerView,
) -> ErrorCode:
    if leader == NO_LEADER:
        if partition.leader in view.brokers and context.version >= _VERSION_OF_LISTENER_ERRORS:
            return ErrorCode.LISTENER_NOT_FOUND
        return ErrorCode.LEADER_NOT_AVAILABLE
    if len(replicas) < len(partition.replicas) or len(isr) < len(partition.isr):
        return ErrorCode.REPLICA_NOT_AVAILABLE
    return ErrorCode.NONE
