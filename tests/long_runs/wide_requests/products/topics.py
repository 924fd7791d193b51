"""The products of topics, partitions, configs and records."""

from contextlib import ExitStack

from harness.protocol.peer import NOW_MS, Topic, batch_of, fetch_request

from long_runs.wide_requests.frames import TOPIC
from long_runs.wide_requests.products.stage import Stage
from minikafka.protocol.messages import alter_partition_reassignments as reassignments
from minikafka.protocol.messages import (
    delete_records,
    describe_producers,
    incremental_alter_configs,
    list_offsets,
)
from minikafka.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
)
from minikafka.protocol.messages.describe_log_dirs import DescribeLogDirsRequest
from minikafka.protocol.messages.describe_topic_partitions import DescribeTopicPartitionsRequest
from minikafka.protocol.messages.elect_leaders import ElectLeadersRequest
from minikafka.protocol.messages.list_config_resources import ListConfigResourcesRequest
from minikafka.protocol.messages.metadata import MetadataRequest
from minikafka.protocol.types import Message
from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec
from minikafka.server.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE
from minikafka.server.settings.alter import Operation


def _alteration(
    kind: int, names: list[str], operation: Operation, configs: list[tuple[str, str]]
) -> Message:
    changes = [
        incremental_alter_configs.AlterableConfig(name=key, config_operation=operation, value=value)
        for key, value in configs
    ]
    resources = [
        incremental_alter_configs.AlterConfigsResource(
            resource_type=kind, resource_name=name, configs=changes
        )
        for name in names
    ]
    return incremental_alter_configs.IncrementalAlterConfigsRequest(resources=resources)


def topics_and_partitions(stage: Stage) -> None:
    names = stage.create_topics(1000, 4, {"retention.ms": "1000000000"})
    stage.ask(MetadataRequest(topics=None, include_topic_authorized_operations=True), 12)
    stage.ask(DescribeTopicPartitionsRequest(), 0)
    stage.ask(DescribeLogDirsRequest(topics=None), 4)
    stage.ask(ListConfigResourcesRequest(), 1)
    stage.ask(ElectLeadersRequest(topic_partitions=None), 2)
    stage.ask(reassignments_of(names[:500], 4), 0)
    resources = [
        DescribeConfigsResource(
            resource_type=TOPIC_RESOURCE, resource_name=name, configuration_keys=None
        )
        for name in names
    ]
    stage.ask(DescribeConfigsRequest(resources=resources, include_synonyms=True), 4)


def reassignments_of(names: list[str], partition_count: int) -> Message:
    moves = [
        reassignments.ReassignablePartition(partition_index=index, replicas=[0])
        for index in range(partition_count)
    ]
    topics = [reassignments.ReassignableTopic(name=name, partitions=moves) for name in names]
    return reassignments.AlterPartitionReassignmentsRequest(topics=topics)


def configs_and_topics(stage: Stage) -> None:
    names = stage.create_topics(2000)
    stage.ask(_alteration(TOPIC_RESOURCE, names, Operation.SET, [("retention.ms", "9999999")]), 1)
    stage.ask(_alteration(BROKER_RESOURCE, [""], Operation.SET, [("log.retention.ms", "-1")]), 1)


def appended_and_listed_elements(stage: Stage) -> None:
    value = ",".join(f"{number:x}" for number in range(7000))
    names = [f"missing-{number}" for number in range(10)]
    stage.ask(_alteration(TOPIC_RESOURCE, names, Operation.APPEND, [("cleanup.policy", value)]), 1)


def keys_and_keys(stage: Stage) -> None:
    configs = [(f"{number:05}", "") for number in (*range(15_000), 14_999)]
    stage.ask(_alteration(TOPIC_RESOURCE, [TOPIC], Operation.SET, configs), 1, on_controller=True)


def producers_and_partitions(stage: Stage) -> None:
    (name,) = stage.create_topics(1, 100)
    topic, indexes = Topic(stage.peer, name), list(range(100))
    batches = (batch_of(b"x", producer_id=n, producer_epoch=0, base_sequence=0) for n in range(800))
    stage.call_all((topic.produce_request(dict.fromkeys(indexes, each)) for each in batches), 12)
    wanted = describe_producers.TopicRequest(name=name, partition_indexes=indexes)
    stage.ask(describe_producers.DescribeProducersRequest(topics=[wanted]), 0)


def deletions_and_partitions(stage: Stage) -> None:
    (name,) = stage.create_topics(1, 1000)
    stage.call(
        Topic(stage.peer, name).produce_request(dict.fromkeys(range(1000), batch_of(b"x"))), 12
    )
    partitions = [
        delete_records.DeleteRecordsPartition(partition_index=index, offset=-1)
        for index in range(1000)
    ]
    topics = [delete_records.DeleteRecordsTopic(name=name, partitions=partitions)]
    stage.ask(delete_records.DeleteRecordsRequest(topics=topics, timeout_ms=300_000), 2)


def waiting_fetches_and_partitions(stage: Stage) -> None:
    (name,) = stage.create_topics(1, 1000)
    topic = Topic(stage.peer, name)
    everything = topic.fetch_topic(dict.fromkeys(range(1000), 0))
    request = fetch_request(everything, min_bytes=1000, max_wait_ms=300_000)
    with ExitStack() as stack:
        peers = [stack.enter_context(stage.node.log_in("admin")) for _ in range(100)]
        with stage.measuring("Fetch requests that wait", stores=True):
            for peer in peers:
                peer.send(request, 12)
                stage.peer.api_versions()
        with stage.measuring("a record that is too small to complete them", stores=True):
            topic.produce(batch_of(b"x"))
        with stage.measuring("a record that completes them"):
            topic.produce(batch_of(bytes(1000)))
            for peer in peers:
                peer.receive()


def refused_fetches_and_partitions(stage: Stage) -> None:
    wanted = Topic(stage.peer, TOPIC).fetch_topic(dict.fromkeys(range(5000), 0))
    for epoch, what in ((-1, "without sessions"), (0, "with sessions")):
        with (
            stage.measuring(f"Fetch requests {what} as nobody"),
            stage.node.log_in("nobody") as peer,
        ):
            for _ in range(10):
                peer.call(fetch_request(wanted, session_epoch=epoch), 12)


def batches_and_headers(stage: Stage) -> None:
    records = [(NOW_MS + number, b"key", b"", [("", None)] * 20_000) for number in range(100)]
    Topic(stage.peer, TOPIC).produce(build_batch(records, codec=Codec.GZIP))
    wanted = [list_offsets.ListOffsetsPartition(partition_index=0, timestamp=NOW_MS + 99)]
    topics = [list_offsets.ListOffsetsTopic(name=TOPIC, partitions=wanted)]
    stage.ask(list_offsets.ListOffsetsRequest(replica_id=-1, topics=topics), 7)
