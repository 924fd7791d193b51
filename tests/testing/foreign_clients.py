"""librdkafka clients with short backoffs, which the tests use to observe the test kit's effects."""

from contextlib import ExitStack, suppress
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness.waiting import wait_until

PATIENCE_S = 30


class Writer:
    """A producer that collects each record's offset or error name in `reports`."""

    def __init__(self, config: dict[str, Any]) -> None:
        self.errors: list[str] = []
        self.reports: list[int | str] = []
        errors = self.errors
        self.client = Producer(config | {"error_cb": lambda error: errors.append(error.name())})

    def post(self, topic: str, value: bytes | None = b"x", **more: Any) -> None:
        def report(error: Any, message: Any) -> None:
            self.reports.append(error.name() if error else message.offset())

        self.client.produce(topic, value, on_delivery=report, **more)

    def outcome(self) -> int | str:
        assert self.client.flush(PATIENCE_S) == 0
        return self.reports[-1]

    def send(self, topic: str, value: bytes | None = b"x", **more: Any) -> int | str:
        self.post(topic, value, **more)
        return self.outcome()

    def reconnect(self) -> None:
        """Wait until the client has reconnected after a restart, because earlier sends fail."""

        def is_answered() -> bool:
            with suppress(KafkaException):
                return bool(self.client.list_topics(timeout=PATIENCE_S).brokers)
            return False

        wait_until(is_answered)

    def is_stuck(self) -> bool:
        return self.client.flush(0.15) > 0

    def close(self) -> None:
        del self.client


class Clients:
    """Creates librdkafka clients. Option names have underscores in place of dots."""

    def __init__(self, bootstrap: str, stack: ExitStack) -> None:
        self._stack = stack
        self._shared = {
            "bootstrap_servers": bootstrap,
            "reconnect_backoff_ms": 10,
            "reconnect_backoff_max_ms": 50,
            "retry_backoff_ms": 10,
            "retry_backoff_max_ms": 50,
            "topic_metadata_refresh_fast_interval_ms": 10,
            "enable_sparse_connections": False,
            # A client that has lost all connections reconnects and bootstraps again (KIP-899) at
            # the same time. The latter closes the new connection, and what was in flight on it is
            # sent once more, even with retries=0.
            "metadata_recovery_strategy": "none",
        }

    def _config(self, options: dict[str, Any]) -> dict[str, Any]:
        return {key.replace("_", "."): value for key, value in (self._shared | options).items()}

    def writer(self, **options: Any) -> Writer:
        writer = Writer(self._config({"linger_ms": 0, "client_id": "writer"} | options))
        self._stack.callback(writer.close)
        if "transactional_id" in options:
            writer.client.list_topics(timeout=PATIENCE_S)
            writer.client.init_transactions(PATIENCE_S)
            writer.client.begin_transaction()
            writer.client.list_topics("t", timeout=PATIENCE_S)
        return writer

    def consumer(self, **options: Any) -> Consumer:
        own = {
            "group_id": "g",
            "client_id": "reader",
            "auto_offset_reset": "earliest",
            "enable_auto_commit": False,
            "fetch_error_backoff_ms": 10,
            "fetch_wait_max_ms": 50,
        }
        if options.get("group_protocol") != "consumer":
            own["heartbeat_interval_ms"] = 50
        consumer = Consumer(self._config(own | options))
        self._stack.callback(consumer.close)
        return consumer

    def reader(self, topic: str, partitions: int = 1, **options: Any) -> Consumer:
        consumer = self.consumer(**options)
        consumer.assign([TopicPartition(topic, index, 0) for index in range(partitions)])
        return consumer

    def worker(self, topic: str) -> ShareConsumer:
        own = {"group_id": "g", "client_id": "worker", "share_acknowledgement_mode": "explicit"}
        config = {"bootstrap_servers": self._shared["bootstrap_servers"], "fetch_wait_max_ms": 50}
        worker = ShareConsumer({k.replace("_", "."): v for k, v in (config | own).items()})
        self._stack.callback(worker.close)
        worker.subscribe([topic])
        return worker

    def admin(self) -> AdminClient:
        return self._stack.enter_context(AdminClient(self._config({"client_id": "admin"})))


def next_message(consumer: Consumer) -> Any:
    message = consumer.poll(PATIENCE_S)
    assert message is not None
    return message
