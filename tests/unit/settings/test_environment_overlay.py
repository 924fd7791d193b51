"""Converting `KAFKA_*` environment variables to settings."""

import pytest

from minikafka.server.settings.environment.names import key_of


@pytest.mark.parametrize(
    ("variable", "key"),
    [
        ("KAFKA_LOG_RETENTION_MS", "log.retention.ms"),
        ("KAFKA_NODE_ID", "node.id"),
        ("KAFKA_MINIKAFKA_SEND_PATH", "minikafka.send.path"),
        (
            "KAFKA_LISTENER_NAME_SASL__PLAINTEXT_SCRAM___SHA___512_SASL_JAAS_CONFIG",
            "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config",
        ),
        ("KAFKA_HOME", None),
        ("KAFKA_OPTS", None),
        ("KAFKA_HEAP_OPTS", None),
        ("KAFKA_JVM_PERFORMANCE_OPTS", None),
        ("KAFKA_CLUSTER_ID", None),
        ("KAFKA_LOG4J_ROOT_LOGLEVEL", None),
        ("KAFKA_JMX_PORT", None),
        ("CLUSTER_ID", None),
        ("LOG_RETENTION_MS", None),
    ],
)
def test_variable_names_map_to_keys(variable: str, key: str | None) -> None:
    assert key_of(variable) == key
