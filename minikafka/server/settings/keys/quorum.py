"""The settings of the metadata quorum's voters, elections and log (KIP-595, KIP-630, KIP-853)."""

from typing import Final, NamedTuple

from minikafka.server.settings.declare import Declared, setting
from minikafka.server.settings.keys.listeners import parse_host_and_port
from minikafka.server.settings.kinds import BOOLEAN, INT, LIST, LIST_TYPE, LONG, Kind, parse_list


class Voter(NamedTuple):
    """The id and address of one controller in a static quorum."""

    id: int
    host: str
    port: int


def parse_voters(text: str) -> tuple[Voter, ...]:
    """Parse a comma-separated list of `id@host:port`. Raises ValueError for an invalid entry."""
    voters = []
    for word in parse_list(text):
        voter_id, at, rest = word.partition("@")
        endpoint = parse_host_and_port(rest) if at else None
        if endpoint is None or not endpoint[0] or not voter_id.isdecimal():
            raise ValueError("Write every voter as {id}@{host}:{port}, such as 1@node1:9093")
        if endpoint == ("0.0.0.0", 0):
            raise ValueError("Host string (0.0.0.0) is not routeable")
        voters.append(Voter(int(voter_id), *endpoint))
    return tuple(voters)


def voters_text(voters: tuple[Voter, ...]) -> str:
    """Format voters as the comma-separated list that a properties file would contain."""
    return ",".join(f"{voter.id}@{voter.host}:{voter.port}" for voter in voters)


VOTERS: Final = Kind[tuple[Voter, ...]]("list", LIST_TYPE, parse_voters, voters_text)


def _address_reason(addresses: tuple[str, ...]) -> str | None:
    endpoints = map(parse_host_and_port, addresses)
    if all(endpoint is not None and endpoint[0] for endpoint in endpoints):
        return None
    return "Every address needs a host and a port, such as node1:9093"


class QuorumSettings(Declared):
    controller_quorum_voters = setting(
        "controller.quorum.voters",
        (),
        kind=VOTERS,
        doc="The controllers of a static quorum, each as id@host:port. The value must be the same "
        "on every node.",
    )
    controller_quorum_bootstrap_servers = setting(
        "controller.quorum.bootstrap.servers",
        (),
        kind=LIST,
        check=_address_reason,
        doc="The host:port addresses of controllers from which a node discovers the voters of a "
        "dynamic quorum.",
    )
    controller_quorum_auto_join_enable = setting(
        "controller.quorum.auto.join.enable",
        False,
        kind=BOOLEAN,
        doc="Whether a controller adds itself to the voters of a dynamic quorum. A controller "
        "that has lost its disk also replaces its old entry in the set of voters "
        "(KIP-1186).",
    )
    controller_quorum_election_timeout_ms = setting(
        "controller.quorum.election.timeout.ms",
        1000,
        kind=INT,
        at_least=0,
        doc="How long a candidate for leader of the metadata quorum waits for votes before it "
        "starts another election.",
    )
    controller_quorum_election_backoff_max_ms = setting(
        "controller.quorum.election.backoff.max.ms",
        1000,
        kind=INT,
        at_least=0,
        doc="The maximum random time that a controller waits after it has lost an election. The "
        "delay makes it unlikely that several controllers start the next election at the "
        "same moment.",
    )
    controller_quorum_fetch_timeout_ms = setting(
        "controller.quorum.fetch.timeout.ms",
        2000,
        kind=INT,
        at_least=0,
        doc="A voter of the metadata quorum starts an election if it has been unable to fetch "
        "from the leader for this long. The timeout also makes a leader resign when a "
        "majority of the voters has stopped fetching.",
    )
    controller_quorum_request_timeout_ms = setting(
        "controller.quorum.request.timeout.ms",
        2000,
        kind=INT,
        at_least=0,
        doc="How long a controller waits for the response to a request that it sent to another "
        "controller.",
    )
    controller_quorum_retry_backoff_ms = setting(
        "controller.quorum.retry.backoff.ms",
        20,
        kind=INT,
        at_least=0,
        doc="How long a controller waits before it retries a failed request to another controller.",
    )
    controller_quorum_append_linger_ms = setting(
        "controller.quorum.append.linger.ms",
        25,
        kind=INT,
        at_least=0,
        acted_upon=False,
        doc="How long Kafka's active controller collects records before it writes them to the "
        "metadata log. minikafka writes immediately, and records that arrive during an "
        "fsync are flushed together by the next fsync.",
    )
    controller_quorum_fetch_max_bytes = setting(
        "controller.quorum.fetch.max.bytes",
        1048576,
        kind=INT,
        at_least=1,
        doc="The maximum number of bytes that one fetch of the metadata log returns.",
    )
    controller_quorum_fetch_snapshot_max_bytes = setting(
        "controller.quorum.fetch.snapshot.max.bytes",
        1048576,
        kind=INT,
        at_least=1,
        doc="The maximum number of bytes that one fetch of a metadata snapshot returns.",
    )
    controller_socket_timeout_ms = setting(
        "controller.socket.timeout.ms",
        30000,
        kind=INT,
        doc="How long a broker waits for the response to a request that it sent to the controller.",
    )
    metadata_log_segment_bytes = setting(
        "metadata.log.segment.bytes",
        1073741824,
        kind=INT,
        at_least=8388608,
        doc="The size at which the metadata log starts a new segment.",
    )
    metadata_log_segment_ms = setting(
        "metadata.log.segment.ms",
        604800000,
        kind=LONG,
        doc="The age at which the metadata log starts a new segment.",
    )
    metadata_log_max_record_bytes_between_snapshots = setting(
        "metadata.log.max.record.bytes.between.snapshots",
        20971520,
        kind=LONG,
        at_least=1,
        doc="A node writes a metadata snapshot after this many bytes of new metadata records.",
    )
    metadata_log_max_snapshot_interval_ms = setting(
        "metadata.log.max.snapshot.interval.ms",
        3600000,
        kind=LONG,
        at_least=0,
        doc="A node writes a metadata snapshot after this much time if the metadata has "
        "changed. If the value is 0, only metadata.log.max.record.bytes.between.snapshots "
        "triggers snapshots.",
    )
    metadata_max_retention_bytes = setting(
        "metadata.max.retention.bytes",
        104857600,
        kind=LONG,
        doc="When the metadata log and its snapshots together exceed this size, the node "
        "deletes the oldest segments and snapshots.",
    )
    metadata_max_retention_ms = setting(
        "metadata.max.retention.ms",
        604800000,
        kind=LONG,
        doc="How long a node keeps metadata segments and snapshots that a newer snapshot has made "
        "obsolete.",
    )
    metadata_max_idle_interval_ms = setting(
        "metadata.max.idle.interval.ms",
        500,
        kind=INT,
        at_least=0,
        doc="The active controller appends a no-op record after this much idle time, so that "
        "all nodes can see that the controller is alive. 0 disables these records.",
    )
