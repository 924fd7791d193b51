"""A load that keeps replacing a broker's connections, topics and groups, to reveal leaks."""

import socket
from collections import deque
from concurrent.futures import Future
from pathlib import Path
from random import Random

import confluent_kafka
from confluent_kafka.admin import (  # type: ignore[attr-defined]  # It has no `__all__`.
    AdminClient,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.brokers.metrics import Samples
from harness.security.certificates import Identity
from harness.security.logins import SCRAM
from harness.third_party.clients import CODECS, READ_TIMEOUT_S
from harness.waiting import wait_until

RECORDS_PER_ROUND = 1_000
_PARTITIONS = 3
_KEYS = 50
_COMPACTED = {"cleanup.policy": "compact", "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01"}
_LARGE_BYTES = 900_000


class Churn:
    """Configures a broker that has not started yet, and then loads it one round at a time.

    The topics and groups of the last `kept_rounds` rounds exist at the same time.
    """

    def __init__(self, broker: RunningBroker, kept_rounds: int) -> None:
        self.broker = broker
        self.rounds = 0
        self._kept: deque[str] = deque()
        self._kept_rounds = kept_rounds
        self._random = Random(1)
        self._metrics_port, secure = free_port(), Listener("SECURE", free_port(), "SASL_SSL")
        root = Identity("CN=root")
        self.metrics_address = f"{broker.host}:{self._metrics_port}"
        self._plain = {"bootstrap.servers": broker.bootstrap}
        self._secure = {
            "bootstrap.servers": f"{broker.host}:{secure.port}",
            "security.protocol": "SASL_SSL",
            "ssl.ca.pem": root.pem,
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": "alice",
            "sasl.password": "alice-secret",
        }
        self._secure_port = secure.port
        broker.configure(
            listener_settings(broker, secure)
            | {
                "ssl.keystore.type": "PEM",
                "ssl.keystore.location": Identity("CN=node", root).write_pem(
                    broker.directory / "key.pem"
                ),
                "sasl.enabled.mechanisms": "SCRAM-SHA-256",
                "listener.name.secure.scram-sha-256.sasl.jaas.config": f"{SCRAM};",
                "minikafka.metrics.port": str(self._metrics_port),
                "log.cleaner.backoff.ms": "500",
                "log.segment.delete.delay.ms": "500",
            }
        )

    def run_round(self) -> None:
        """Write and read a new topic with new clients and a new group, and delete the oldest ones.

        The rounds alternate between plaintext and TLS with SCRAM, and go through all codecs. Every
        third topic is compacted.
        """
        admin, name = AdminClient({**self._plain}), f"churn-{self.rounds}"
        if not self.rounds:
            scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
            user = UserScramCredentialUpsertion("alice", scram, b"alice-secret")
            _wait(admin.alter_user_scram_credentials([user]))
        is_compacted = self.rounds % 3 == 0
        topic = NewTopic(name, _PARTITIONS, 1, config=_COMPACTED if is_compacted else {})
        _wait(admin.create_topics([topic]))
        access = self._secure if self.rounds % 2 else self._plain
        self._consume(access, name, self._produce(access, name))
        self._abandon_connections()
        assert Samples([self.metrics_address]).values("process_open_fds")
        self._kept.append(name)
        if len(self._kept) > self._kept_rounds:
            oldest = [self._kept.popleft()]
            _wait(admin.delete_consumer_groups(oldest))
            _wait(admin.delete_topics(oldest))
        self.rounds += 1

    def _produce(self, access: dict[str, str], topic: str) -> dict[bytes, bytes]:
        """Produce records, and return the last value of each key."""
        codec = CODECS[self.rounds % len(CODECS)]
        producer = confluent_kafka.Producer(
            {**access, "compression.type": codec, "enable.idempotence": True}
        )
        latest, errors = {}, []
        for number in range(RECORDS_PER_ROUND):
            key = b"key-%d" % (number % _KEYS)
            size = self._random.randrange(50, 500) if number else _LARGE_BYTES
            latest[key] = self._random.randbytes(size // 2).hex().encode()
            producer.produce(
                topic, latest[key], key, on_delivery=lambda error, _: errors.append(error)
            )
            if number % 10 == 0:
                producer.flush(READ_TIMEOUT_S)
        producer.flush(READ_TIMEOUT_S)
        assert errors == [None] * RECORDS_PER_ROUND
        return latest

    def _consume(self, access: dict[str, str], topic: str, latest: dict[bytes, bytes]) -> None:
        consumer = confluent_kafka.Consumer(
            {**access, "group.id": topic, "auto.offset.reset": "earliest", "check.crcs": True}
        )
        found: dict[bytes | None, bytes | None] = {}

        def has_read_all() -> bool:
            found.update((each.key(), each.value()) for each in consumer.consume(1_000, 0.05))
            return found == latest

        try:
            consumer.subscribe([topic])
            wait_until(has_read_all, what=f"the records of {topic}", timeout_s=READ_TIMEOUT_S)
            consumer.commit(asynchronous=False)
        finally:
            consumer.close()

    def _abandon_connections(self) -> None:
        """Disconnect in the middle of a large request, a TLS handshake and a scrape."""
        for port, data in (
            (self.broker.port, (20 << 20).to_bytes(4) + bytes(2 << 20)),
            (self._secure_port, b"\x16\x03\x01\x02\x00\x01"),
            (self._metrics_port, b"GET /metrics HTTP/1.1\r\n\r\n"),
        ):
            with socket.create_connection((self.broker.host, port), READ_TIMEOUT_S) as connection:
                connection.sendall(data)


def _wait(futures: dict[str, Future[None]]) -> None:
    for future in futures.values():
        future.result(READ_TIMEOUT_S)


def descriptor_count(pid: int) -> int:
    """Return the number of descriptors that a process has open. This needs Linux."""
    return len(list(Path(f"/proc/{pid}/fd").iterdir()))


def memory_mb(pid: int, field: str = "VmRSS") -> float:
    """Return the resident memory of a process, or its peak with "VmHWM". This needs Linux."""
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.partition(f"{field}:")[2].split()[0]) * 1024 / 1e6
