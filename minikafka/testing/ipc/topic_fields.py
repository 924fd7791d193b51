"""The fields in which each API's requests and responses list topics and partitions."""

from typing import Final, NamedTuple

from minikafka.protocol.apis import ApiKey


class TopicFields(NamedTuple):
    """The names of the fields in which one API lists topics and partitions.

    `partitions` is empty if the API lists only topics.
    """

    topics: str = "topics"
    name: str = "name"
    partitions: str = "partitions"
    partition: str = "partition_index"
    response_topics: str = "topics"
    response_partitions: str = "partitions"


TOPIC_FIELDS: Final[dict[int, TopicFields]] = {
    ApiKey.PRODUCE: TopicFields(
        "topic_data", "name", "partition_data", "index", "responses", "partition_responses"
    ),
    ApiKey.FETCH: TopicFields(name="topic", partition="partition", response_topics="responses"),
    ApiKey.LIST_OFFSETS: TopicFields(),
    ApiKey.OFFSET_COMMIT: TopicFields(),
    ApiKey.TXN_OFFSET_COMMIT: TopicFields(),
    ApiKey.DELETE_RECORDS: TopicFields(),
    ApiKey.OFFSET_FOR_LEADER_EPOCH: TopicFields(name="topic", partition="partition"),
    ApiKey.METADATA: TopicFields(partitions=""),
    ApiKey.CREATE_TOPICS: TopicFields(partitions=""),
    ApiKey.CREATE_PARTITIONS: TopicFields(partitions="", response_topics="results"),
}


def api_title(key: int) -> str:
    """Return the name of an API as Kafka's documentation spells it, such as "OffsetCommit"."""
    return ApiKey(key).name.title().replace("_", "")


def require_selectable(key: ApiKey, topic: str | None, partition: int | None) -> None:
    """Raise ValueError if an injected fault is restricted to a topic or partition, but the test kit
    cannot filter the requests of the API `key` in that way.
    """
    able = [each for each, fields in TOPIC_FIELDS.items() if fields.partitions or partition is None]
    if (topic is not None or partition is not None) and key not in able:
        what, others = (
            "topic" if partition is None else "partition",
            ", ".join(map(api_title, able)),
        )
        raise ValueError(
            f"{api_title(key)} requests cannot be selected by {what}; the APIs that support it "
            f"are {others}"
        )
