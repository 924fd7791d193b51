"""A topic that is written only on request, because every new record could hide a stale state."""

import confluent_kafka
from harness.brokers.cluster import RunningCluster
from harness.waiting import wait_until

IDLE_TOPIC = "idle"


class IdleTopic:
    """The topic, with one producer and one group member that live as long as the run."""

    partitions = 6

    def __init__(self, cluster: RunningCluster, request_timeout_ms: int) -> None:
        cluster.create_topic(IDLE_TOPIC, self.partitions)
        shared = {
            "bootstrap.servers": cluster.bootstrap,
            "socket.timeout.ms": request_timeout_ms,
            "socket.connection.setup.timeout.ms": request_timeout_ms,
            "log_level": 0,
        }
        self._producer = confluent_kafka.Producer({**shared, "enable.idempotence": True})
        self._consumer = confluent_kafka.Consumer(
            {**shared, "group.id": "idle", "auto.offset.reset": "earliest"}
        )
        self._consumer.subscribe([IDLE_TOPIC])
        self._count = 0
        self._unread: set[bytes | None] = set()

    def write(self) -> None:
        """Send one record to each partition, without waiting for the acknowledgements."""
        for partition in range(self.partitions):
            self._count += 1
            value = b"%d in partition %d" % (self._count, partition)
            self._unread.add(value)
            self._producer.produce(IDLE_TOPIC, value, partition=partition)

    def write_and_read(self, timeout_s: float) -> None:
        """Write to each partition, and wait until all records so far are acknowledged and read."""
        self.write()
        assert not self._producer.flush(timeout_s), "the idle topic does not acknowledge records"

        def has_read_all() -> bool:
            for message in self._consumer.consume(100, 0.1):
                self._unread.discard(message.value())
            return not self._unread

        wait_until(has_read_all, what=lambda: f"the records {self._unread}", timeout_s=timeout_s)

    def close(self) -> None:
        self._producer.purge()
        self._consumer.close()
