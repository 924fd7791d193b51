"""A cluster with something of everything, so that commands and metrics have something to show."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from harness.protocol.peer import Peer, Topic
from harness.security.certificates import Identity
from harness.tools.commands import Commands
from harness.waiting import wait_until

from minikafka.protocol.messages import streams_group_heartbeat as streams
from minikafka.testing import Cluster
from minikafka_client import TopicPartition, blocking

AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
GROUPS = ("billing", "counting", "workers")
"""A consumer group, a streams group and a share group."""
_PATIENCE_MS = 600_000


@contextmanager
def running_scene(folder: Path) -> Iterator[Cluster]:
    """Run three nodes with the topics `orders`, `dead` and `damaged`, and the groups in `GROUPS`.

    The transaction `paying` is open.
    """
    with Cluster(3, config=_settings(folder), listeners={"SECURE": "mtls"}, registry=True) as kafka:
        _lose_records(kafka)
        _fill(kafka)
        bootstrap = kafka.bootstrap
        with (
            blocking.Consumer(bootstrap, "dead", group="billing", start="latest"),
            blocking.ShareConsumer(bootstrap, "orders", group="workers", start="earliest") as jobs,
            blocking.Producer(
                bootstrap, transactional_id="paying", transaction_timeout_ms=_PATIENCE_MS
            ) as paying,
        ):
            jobs.accept(next(iter(jobs)))
            kafka.wait_for_group("billing", members=1)
            _join_streams_group(kafka)
            with paying.transaction():
                paying.send("orders", b"paid", partition=1)
            paying.begin_transaction()
            paying.send("dead", b"open")
            yield kafka
            paying.abort_transaction()


def _settings(folder: Path) -> dict[str, object]:
    authority, now = Identity("CN=authority"), datetime.now(UTC)
    revoked = x509.CertificateRevocationListBuilder(authority.name, now, now + timedelta(30))
    signed = revoked.sign(authority.key, hashes.SHA256())
    (folder / "crl.der").write_bytes(signed.public_bytes(serialization.Encoding.DER))
    return {
        "authorizer.class.name": AUTHORIZER,
        "super.users": "User:ANONYMOUS",
        "minikafka.metrics.port": 0,
        "minikafka.disk.stall.timeout.ms": _PATIENCE_MS,
        "minikafka.ssl.crl.location": (folder / "crl.der").as_posix(),
        "broker.session.timeout.ms": _PATIENCE_MS,
        "group.streams.max.session.timeout.ms": _PATIENCE_MS,
        "group.streams.session.timeout.ms": _PATIENCE_MS,
    }


def log_directory(kafka: Cluster, node: int) -> Path:
    found = Commands(kafka.bootstrap).json("cluster", "log-dirs", "--broker", node)
    return Path(found[0]["path"])


def _lose_records(kafka: Cluster) -> None:
    kafka.create_topic("damaged", replication_factor=1)
    with blocking.Producer(kafka.bootstrap) as producer:
        producer.send("damaged", b"lost")
    node = kafka.leader("damaged")
    (segment,) = log_directory(kafka, node).glob("damaged-0/*.log")
    with kafka.faults.stop(node):
        segment.write_bytes(b"")


def _fill(kafka: Cluster) -> None:
    """Write records, and let `billing` lose some of `orders-0` and have no offset in `orders-1`."""
    kafka.create_topic("orders", 2)
    kafka.create_topic("dead")
    origin = {"topic": b"orders", "partition": b"0", "offset": b"1"}
    with blocking.Producer(kafka.bootstrap) as producer, blocking.Admin(kafka.bootstrap) as admin:
        for partition in (0, 1):
            producer.send_many("orders", [b"tea"] * 5, partition=partition)
        headers = {f"dead-letter.{name}": value for name, value in origin.items()}
        producer.send("dead", b"\xff", key=b"\xff", headers=headers)
        for group in ("billing", "counting", "former"):
            admin.alter_group_offsets(group, {TopicPartition("orders", 0): 1})
        admin.delete_records({TopicPartition("orders", 0): 2})
    with _connect(kafka, kafka.leader("orders")) as leader:
        Topic(leader, "orders").fetch(0)


def _join_streams_group(kafka: Cluster) -> None:
    subtopology = streams.Subtopology(subtopology_id="0", source_topics=["orders"])
    request = streams.StreamsGroupHeartbeatRequest(
        group_id="counting",
        member_id="member",
        process_id="process",
        rebalance_timeout_ms=_PATIENCE_MS,
        topology=streams.Topology(subtopologies=[subtopology]),
        active_tasks=[],
        standby_tasks=[],
        warmup_tasks=[],
    )
    with _connect(kafka, kafka.coordinator("counting")) as coordinator:
        wait_until(lambda: not coordinator.call(request, 0).error_code, what="the join")


def _connect(kafka: Cluster, node: int) -> Peer:
    host, _, port = kafka.addresses[node].partition(":")
    return Peer(host, int(port), 60)
