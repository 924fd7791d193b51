"""IncrementalAlterConfigs operations on topics, brokers, groups and client metrics
subscriptions.
"""

import pytest

from minikafka.protocol.errors import ErrorCode
from minikafka.server.settings.alter import (
    Alteration,
    alter_broker,
    alter_client_metrics,
    alter_group,
    alter_topic,
    apply_operations,
)
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.topic import TopicSettings

BROKER = BrokerSettings.parse({})
SET, DELETE, APPEND, SUBTRACT = range(4)
POLICY = "cleanup.policy"


def topic(current: dict[str, str], *operations: Alteration) -> dict[str, str]:
    return alter_topic(current, operations, BROKER)


def code_and_text(error: pytest.ExceptionInfo[SettingError]) -> tuple[int, str]:
    return error.value.error_code, str(error.value)


def test_set_and_delete() -> None:
    assert topic({}, ("retention.ms", SET, "5")) == {"retention.ms": "5"}
    assert topic({"retention.ms": "5"}, ("retention.ms", DELETE, None)) == {}
    assert topic({}, ("retention.ms", DELETE, None), ("nope", DELETE, None)) == {}


def test_input_configs_are_not_modified() -> None:
    current = {"retention.ms": "5"}
    topic(current, ("retention.ms", SET, "6"))
    assert current == {"retention.ms": "5"}


@pytest.mark.parametrize(
    ("current", "operation", "value", "expected"),
    [
        ({}, APPEND, "compact", "delete,compact"),  # the default is what is appended to
        ({POLICY: "compact"}, APPEND, "compact", "compact"),
        ({POLICY: "compact"}, APPEND, "delete,compact", "compact,delete"),
        ({POLICY: "delete,compact"}, SUBTRACT, "delete", "compact"),
        ({POLICY: "compact, delete"}, SUBTRACT, "delete", "compact"),
        ({POLICY: "compact,delete"}, SUBTRACT, "delete, compact", ""),
        ({POLICY: "compact, delete"}, APPEND, "delete", "compact,delete"),
        ({POLICY: "delete"}, APPEND, "compact, delete", "delete,compact"),
        ({POLICY: " "}, APPEND, "compact", "compact"),
        ({POLICY: "compact"}, SUBTRACT, "compact", ""),
        ({POLICY: ""}, SUBTRACT, "compact", ""),
        ({POLICY: ""}, APPEND, "compact", "compact"),
    ],
)
def test_append_and_subtract(
    current: dict[str, str], operation: int, value: str, expected: str
) -> None:
    assert topic(current, (POLICY, operation, value)) == {POLICY: expected}


@pytest.mark.parametrize(
    ("operations", "code", "text"),
    [
        ([("nope", SET, "5")], ErrorCode.INVALID_CONFIG, "Unknown topic config name: nope"),
        ([("segment.bytes", SET, "5")], ErrorCode.INVALID_CONFIG, "Value must be at least 1048576"),
        (
            [("retention.ms", SET, None)],
            ErrorCode.INVALID_REQUEST,
            "Null value not supported for : retention.ms",
        ),
        (
            [(POLICY, APPEND, None)],
            ErrorCode.INVALID_REQUEST,
            "Null value not supported for : cleanup.policy",
        ),
        (
            [("retention.ms", SET, "1"), ("retention.ms", SET, "2")],
            ErrorCode.INVALID_REQUEST,
            "duplicate config keys",
        ),
        ([("retention.ms", 7, "1")], ErrorCode.UNKNOWN_SERVER_ERROR, "operation 7"),
        (
            [("retention.ms", APPEND, "1")],
            ErrorCode.INVALID_CONFIG,
            "Can't APPEND to key retention.ms because its type",
        ),
        (
            [("nope", SUBTRACT, "1")],
            ErrorCode.INVALID_CONFIG,
            "Can't SUBTRACT to key nope because its type is not LIST",
        ),
        (
            [(POLICY, APPEND, "foo")],
            ErrorCode.INVALID_CONFIG,
            "Invalid value foo for configuration cleanup.policy",
        ),
    ],
)
def test_invalid_topic_operations_are_rejected(
    operations: list[Alteration], code: int, text: str
) -> None:
    with pytest.raises(SettingError) as caught:
        topic({}, *operations)
    actual_code, actual_text = code_and_text(caught)
    assert actual_code == code
    assert text in actual_text


def test_apply_operations_does_not_validate_values() -> None:
    altered = apply_operations({}, [("nope", SET, "x")], TopicSettings.declarations)
    assert altered == {"nope": "x"}


@pytest.mark.parametrize("cluster_wide", [False, True])
def test_dynamic_broker_keys_can_be_altered(cluster_wide: bool) -> None:
    altered = alter_broker(
        {"max.connections": "5"},
        [
            ("log.retention.ms", SET, "60000"),
            ("log.cleanup.policy", APPEND, "compact"),
            ("max.connections", DELETE, None),
            ("leader.replication.throttled.rate", SET, "50"),
            ("a.plugins.key", SET, "x"),
            ("num.partitions", DELETE, None),
        ],
        BROKER,
        cluster_wide=cluster_wide,
    )
    assert altered == {
        "log.retention.ms": "60000",
        "log.cleanup.policy": "delete,compact",
        "leader.replication.throttled.rate": "50",
        "a.plugins.key": "x",
    }


@pytest.mark.parametrize(
    ("key", "value", "cluster_wide", "text"),
    [
        ("num.partitions", "5", False, "Cannot update these configs dynamically: [num.partitions]"),
        ("log.retention.minutes", "5", True, "dynamically: [log.retention.minutes]"),
        ("advertised.listeners", "PLAINTEXT://a:1", False, "dynamically: [advertised.listeners]"),
        ("log.retention.ms", "x", False, "Not a number of type LONG"),
        ("log.retention.ms", "0", False, "-1 for unlimited retention"),
        ("log.segment.bytes", "3", True, "at least 1048576"),
        ("ssl.keystore.location", "/x", False, "one listener only"),
        ("listener.name.a.ssl.keystore.location", "/x", True, "a broker id is needed"),
        ("sasl.jaas.config", "x", True, "a broker id is needed"),
        ("num.io.threads", "0", False, "at least 1"),
        ("max.connections", "0", False, "no client could connect"),
        ("max.connection.creation.rate", "0", True, "Invalid max.connection.creation.rate 0"),
        ("listener.name.plaintext.max.connections", "0", False, "no client could connect"),
        ("listener.name.plaintext.max.connection.creation.rate", "0", False, "rate 0"),
        ("listener.name.plaintext.max.connections", "x", False, "Not a number of type INT"),
    ],
)
def test_broker_changes_that_are_refused(
    key: str, value: str, cluster_wide: bool, text: str
) -> None:
    with pytest.raises(SettingError) as caught:
        alter_broker({}, [(key, SET, value)], BROKER, cluster_wide=cluster_wide)
    code, message = code_and_text(caught)
    assert code == ErrorCode.INVALID_REQUEST
    assert text in message


def test_listener_prefixed_keys_can_be_altered_per_broker() -> None:
    key = "listener.name.a.ssl.keystore.location"
    assert alter_broker({}, [(key, SET, "/x")], BROKER, cluster_wide=False) == {key: "/x"}


def test_append_to_a_numeric_broker_key_is_invalid_config() -> None:
    with pytest.raises(SettingError) as caught:
        alter_broker({}, [("log.retention.ms", APPEND, "5")], BROKER, cluster_wide=False)
    assert caught.value.error_code == ErrorCode.INVALID_CONFIG


@pytest.mark.parametrize(
    ("key", "value", "text"),
    [
        ("consumer.session.timeout.ms", "100", "range 45000 to 60000 inclusive."),
        ("consumer.session.timeout.ms", "100000", "range 45000 to 60000 inclusive."),
        ("consumer.heartbeat.interval.ms", "1", "range 5000 to 15000 inclusive."),
        ("streams.num.standby.replicas", "3", "less than or equal to 2"),
        ("streams.task.offset.interval.ms", "5", "greater than or equal to 15000"),
        ("streams.rack.aware.assignment.tags", "a, b,a", "duplicate tag keys"),
        ("streams.assignor.name", "other", "sticky"),
        ("share.delivery.count.limit", "1", "at least 2"),
        ("share.delivery.count.limit", "100", "range 2 to 10 inclusive."),
        ("share.isolation.level", "x", "one of: read_committed, read_uncommitted"),
        ("share.auto.offset.reset", "EARLIEST", "earliest, latest or by_duration"),
        ("share.auto.offset.reset", "by_duration:P", "by_duration"),
        ("nope", "1", "Unknown group config name: nope"),
    ],
)
def test_group_configs_must_be_within_broker_limits(key: str, value: str, text: str) -> None:
    with pytest.raises(SettingError) as caught:
        alter_group({}, [(key, SET, value)], BROKER)
    code, message = code_and_text(caught)
    assert code == ErrorCode.INVALID_CONFIG
    assert text in message


def test_group_configs() -> None:
    operations: list[Alteration] = [
        ("consumer.session.timeout.ms", SET, "50000"),
        ("share.auto.offset.reset", SET, "by_duration:P1DT2H3M4.5S"),
    ]
    assert alter_group({}, operations, BROKER) == {
        "consumer.session.timeout.ms": "50000",
        "share.auto.offset.reset": "by_duration:P1DT2H3M4.5S",
    }


def test_group_session_timeout_must_exceed_heartbeat_interval() -> None:
    lenient = BrokerSettings.parse({"group.consumer.min.session.timeout.ms": "1000"})
    with pytest.raises(SettingError, match=r"greater than consumer\.heartbeat\.interval\.ms"):
        alter_group({}, [("consumer.session.timeout.ms", SET, "5000")], lenient)


@pytest.mark.parametrize(
    ("key", "operation", "value", "code"),
    [
        ("interval.ms", SET, "50", ErrorCode.INVALID_REQUEST),
        ("interval.ms", SET, "3600001", ErrorCode.INVALID_REQUEST),
        ("interval.ms", SET, "x", ErrorCode.INVALID_CONFIG),
        ("match", SET, "foo=x", ErrorCode.INVALID_CONFIG),
        ("match", SET, "client_id=[", ErrorCode.INVALID_CONFIG),
        ("match", SET, "client_id", ErrorCode.INVALID_CONFIG),
        ("metrics", APPEND, "c", ErrorCode.INVALID_CONFIG),
        ("nope", SET, "x", ErrorCode.INVALID_REQUEST),
    ],
)
def test_client_metrics_refusals(key: str, operation: int, value: str, code: int) -> None:
    with pytest.raises(SettingError) as caught:
        alter_client_metrics({}, [(key, operation, value)])
    assert caught.value.error_code == code


def test_client_metrics() -> None:
    operations: list[Alteration] = [
        ("interval.ms", SET, "500"),
        ("match", SET, "client_id=a.*,client_source_port=[0-9]+"),
        ("metrics", SET, ""),
    ]
    assert alter_client_metrics({}, operations) == {key: value for key, _, value in operations}


def test_a_reference_to_a_provider_is_refused_rather_than_taken_literally() -> None:
    change = [("plugin.secret", SET, "${env:SECRET}")]
    assert alter_broker({}, change, BROKER, cluster_wide=False)
    with pytest.raises(SettingError, match="resolved only at startup"):
        alter_broker({"config.providers": "env"}, change, BROKER, cluster_wide=False)
