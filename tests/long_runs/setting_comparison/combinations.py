"""Generates complete server configurations that combine roles, listeners, voters and more."""

from collections.abc import Iterator
from itertools import product
from typing import Final

_BASE: Final = {
    "process.roles": "broker,controller",
    "node.id": "1",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": "1@localhost:9093",
}
_LISTENERS: Final = {"listeners": "PLAINTEXT://:9092,CONTROLLER://:9093"}

#: Every combination of these values is tried. None leaves the setting unset.
_ROLES: Final[dict[str, tuple[str | None, ...]]] = {
    "process.roles": ("broker", "controller", "broker,controller"),
    "listeners": (
        None,
        "PLAINTEXT://:9092",
        "PLAINTEXT://:9092,CONTROLLER://:9093",
        "CONTROLLER://:9093",
        "CONTROLLER://:0,PLAINTEXT://:0",
        "PLAINTEXT://:9092,CONTROLLER://:9092",
        "PLAINTEXT://127.0.0.1:9092,CONTROLLER://[::1]:9092",
        "plaintext://:9092,controller://:9093",
    ),
    "controller.listener.names": (None, "CONTROLLER", "CONTROLLER,PLAINTEXT", "X"),
    "controller.quorum.voters": ("1@localhost:9093", "2@localhost:9093"),
}
_NAMES: Final[dict[str, tuple[str | None, ...]]] = {
    "listeners": (
        "PLAINTEXT://:9092,CONTROLLER://:9093",
        "INTERNAL://:9092,CONTROLLER://:9093",
        "SSL://:9092,CONTROLLER://:9093",
        "INTERNAL://:9092,EXTERNAL://:9094,CONTROLLER://:9093",
    ),
    "advertised.listeners": (
        None,
        "",
        "PLAINTEXT://h:1",
        "INTERNAL://h:1",
        "CONTROLLER://h:9093",
        "INTERNAL://h:1,CONTROLLER://h:2",
        "INTERNAL://h:1,EXTERNAL://h:1",
        "PLAINTEXT://h:1,PLAINTEXT://h:2",
        "PLAINTEXT://0.0.0.0:1",
    ),
    "listener.security.protocol.map": (
        None,
        "INTERNAL:PLAINTEXT",
        "INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    ),
    "inter.broker.listener.name": (None, "INTERNAL", "CONTROLLER", "PLAINTEXT"),
}

#: Each line is a set of changes to a combined broker and controller.
_CHANGES: Final = """\
security.inter.broker.protocol=PLAINTEXT
security.inter.broker.protocol=SSL
security.inter.broker.protocol=x
security.inter.broker.protocol=PLAINTEXT inter.broker.listener.name=PLAINTEXT
log.dirs=/a,/b metadata.log.dir=/c
log.dirs=/a,/a
log.dirs=
log.dir= log.dirs=/a
log.retention.ms=0
log.retention.minutes=0
log.retention.hours=0
log.retention.hours=-1
log.retention.ms=-2
log.retention.hours=99999999
log.roll.ms=0
log.roll.hours=0
log.roll.jitter.ms=-1
broker.id=1
broker.id=2
node.id=-1
node.id=1000000
broker.heartbeat.interval.ms=9000
broker.heartbeat.interval.ms=5000
broker.session.timeout.ms=1
broker.heartbeat.interval.ms=20000
replica.fetch.wait.max.ms=30001
replica.fetch.wait.max.ms=30000
replica.lag.time.max.ms=499
replica.socket.timeout.ms=499
replica.fetch.min.bytes=-1
replica.fetch.max.bytes=1
message.max.bytes=0
message.max.bytes=999999999
fetch.max.bytes=1023
queued.max.request.bytes=5
queued.max.request.bytes=0
socket.request.max.bytes=10
max.connections.per.ip=0
max.connections.per.ip=0 max.connections.per.ip.overrides=127.0.0.1:5
max.connections.per.ip.overrides=x
max.connections.per.ip.overrides=127.0.0.1:-1
max.connections.per.ip.overrides=127.0.0.1:x
max.connections.per.ip.overrides=nosuchhost.invalid:5
log.cleaner.threads=200
log.cleaner.enable=false
log.cleaner.dedupe.buffer.size=1048576
log.cleaner.io.buffer.size=0
log.cleaner.io.buffer.load.factor=0
log.cleaner.min.compaction.lag.ms=5 log.cleaner.max.compaction.lag.ms=4
log.cleanup.policy=
log.cleanup.policy=none
log.cleanup.policy=compact,delete
log.segment.bytes=14
log.segment.bytes=1048576
log.index.size.max.bytes=1
compression.type=GZIP
compression.type=gzip
compression.gzip.level=0
compression.gzip.level=10
compression.gzip.level=-1
compression.lz4.level=0
compression.zstd.level=23
log.message.timestamp.type=x
min.insync.replicas=0
default.replication.factor=0
offsets.topic.replication.factor=0
transaction.state.log.min.isr=9
sasl.enabled.mechanisms=
sasl.mechanism.inter.broker.protocol=PLAIN
controller.quorum.voters=
controller.quorum.voters= controller.quorum.bootstrap.servers=h:1
controller.quorum.bootstrap.servers=h:1
controller.quorum.voters=1@h
controller.quorum.voters=1@0.0.0.0:0
controller.quorum.voters=x@h:1
controller.quorum.voters=1@h:1,1@g:1
controller.quorum.voters=-1@h:1
controller.quorum.auto.join.enable=true
controller.quorum.voters= controller.quorum.bootstrap.servers=h:1 controller.quorum.auto.join.enable=true
process.roles=
process.roles=broker,broker
process.roles=Broker
process.roles=zookeeper
listeners=PLAINTEXT://:9092,PLAINTEXT://:9093,CONTROLLER://:9094
listeners=PLAINTEXT:9092
listeners=PLAINTEXT://:x
listeners=PLAINTEXT://:70000,CONTROLLER://:9093
listeners=PLAINTEXT://a_b:9092,CONTROLLER://:9093
listeners=PLAINTEXT://:-1,CONTROLLER://:9093
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PLAINTEXT:SSL
listener.security.protocol.map=x
listener.security.protocol.map=PLAINTEXT:NOPE
listener.security.protocol.map=
cordoned.log.dirs=/x
cordoned.log.dirs=*
log.dirs=/a cordoned.log.dirs=/a
log.dirs=/a cordoned.log.dirs=*,/a
remote.log.storage.system.enable=true
remote.log.storage.system.enable=true log.dirs=/a,/b
log.local.retention.ms=5 log.retention.ms=4
log.local.retention.bytes=-1
log.local.retention.bytes=5 log.retention.bytes=4
log.local.retention.ms=0
transaction.max.timeout.ms=0
delegation.token.secret.key=x
early.start.listeners=CONTROLLER
early.start.listeners=PLAINTEXT
early.start.listeners=plaintext
ssl.client.auth=required
ssl.client.auth=REQUIRED
ssl.enabled.protocols=TLSv1.9
metrics.recording.level=x
metric.reporters=
metric.reporters=com.example.X
kafka.metrics.reporters=x
listener.name.plaintext.max.connections=x
listener.name.plaintext.ssl.keystore.location=/x
listener.name.nope.max.connections=5
listener.name.plaintext.num.partitions=x
listener.name.plaintext.ssl.client.auth=x
unknown=x
zookeeper.connect=x
inter.broker.protocol.version=3.0
advertised.listeners=PLAINTEXT://h:0
advertised.listeners=PLAINTEXT://:9092
advertised.listeners=CONTROLLER://h:9093,PLAINTEXT://h:1
authorizer.class.name=x
quota.window.num=1
group.coordinator.rebalance.protocols=classic
num.recovery.threads.per.data.dir=0
num.replica.alter.log.dirs.threads=0
request.timeout.ms=0
initial.broker.registration.timeout.ms=0
controlled.shutdown.enable=x
broker.rack=
"""  # noqa: E501  # one set per line
#: Each line is a set of changes to a node that has a single role.
_OF_ONE_ROLE: Final = """\
advertised.listeners=PLAINTEXT://h:1
advertised.listeners=CONTROLLER://h:1
inter.broker.listener.name=PLAINTEXT
listener.security.protocol.map=PLAINTEXT:PLAINTEXT
log.dirs=/a,/b
remote.log.storage.system.enable=true
controller.quorum.auto.join.enable=true
early.start.listeners=CONTROLLER
"""


def combinations() -> Iterator[dict[str, str]]:
    """Yield the configurations to try. Each is a complete server.properties."""
    yield from ({"node.id": "1", **chosen} for chosen in _every(_ROLES))
    yield from ({**_BASE, **chosen} for chosen in _every(_NAMES))
    for change in _lines(_CHANGES):
        yield {**_BASE, **_LISTENERS, **change}
    for change in _lines(_OF_ONE_ROLE):
        broker = {"listeners": "PLAINTEXT://:9092", "controller.quorum.voters": "2@h:9093"}
        yield {**_BASE, **broker, **change, "process.roles": "broker"}
        yield {**_BASE, "listeners": "CONTROLLER://:9093", **change, "process.roles": "controller"}


def _every(choices: dict[str, tuple[str | None, ...]]) -> Iterator[dict[str, str]]:
    for values in product(*choices.values()):
        yield {k: v for k, v in zip(choices, values, strict=True) if v is not None}


def _lines(text: str) -> Iterator[dict[str, str]]:
    for line in text.splitlines():
        pairs = (word.partition("=") for word in line.split())
        yield {key: value for key, _, value in pairs}
