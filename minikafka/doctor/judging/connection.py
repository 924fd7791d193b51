"""Diagnoses why a client cannot connect to the brokers, and detects advertised addresses that lead
to the wrong node.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from ipaddress import ip_address
from typing import Final

from minikafka.doctor.findings import Finding, Report
from minikafka.doctor.judging.wording import named, some
from minikafka.doctor.observations import ANOTHER_NODE, ConnectionPath, Obstacle, Probe
from minikafka.text.cluster_ids import BACKSLASH_ADVICE, differ_only_in_backslashes
from minikafka.text.wording import with_setting_names

_HUGE_REQUESTS: Final = (
    "If a broker logs a request size of 1195725856 bytes, it received an HTTP request. A size of "
    "about 369295617 bytes means that it received a TLS handshake."
)
_OBSTACLES: Final = {
    Obstacle.UNKNOWN_NAME: (
        "the host name cannot be resolved from this machine ({detail})",
        "Check the spelling of the host name. The name of a container or pod resolves only "
        "inside its network.",
    ),
    Obstacle.REFUSED: (
        "nothing is listening (connection refused)",
        "Check that the broker is running, that `listeners` includes this port and interface, "
        "and that the port is published if the broker runs in a container. A broker keeps its "
        "port closed until a majority of the voters is available, and while its disk is stalled. "
        "For details, run `minikafka doctor server.properties` on the broker's machine.",
    ),
    Obstacle.UNREACHABLE: (
        "a connection cannot be established ({detail})",
        "Check that the address is correct, that the machine is running, and that no firewall "
        "blocks the connection.",
    ),
    Obstacle.SILENT: (
        "connections are accepted but requests get no response",
        "The broker is frozen, overloaded, out of file descriptors, or waiting for its disk or "
        "for a majority of the voters. Run `minikafka doctor server.properties` on the broker's "
        "machine.",
    ),
    Obstacle.CLOSED: (
        "connections are closed immediately",
        "A proxy or a container's published port may have no broker behind it, or the broker has "
        "reached its limit of connections (max.connections, max.connections.per.ip) or open "
        "files. Run `minikafka doctor server.properties` on the broker's machine.",
    ),
    Obstacle.WEB_SERVER: (
        "an HTTP server responds instead of a broker",
        "Use a port from the broker's `listeners`, not the port of a console, schema registry or "
        "metrics exporter.",
    ),
    Obstacle.NOT_KAFKA: (
        "a program other than a broker responds ({detail})",
        "Use a port from the broker's `listeners`.",
    ),
    Obstacle.WANTS_TLS: (
        "the listener requires TLS but the client does not use it",
        "Set security.protocol=SSL or SASL_SSL in the client. If the certificate was issued by a "
        "private certificate authority, also set ssl.ca.location.",
    ),
    Obstacle.WANTS_NO_TLS: (
        "the client uses TLS but the listener does not",
        "Set security.protocol=PLAINTEXT or SASL_PLAINTEXT in the client, or use the port of a "
        f"TLS listener. {_HUGE_REQUESTS}",
    ),
    Obstacle.TLS_FAILED: (
        "the TLS connection fails: {detail}",
        "Fix the client's ssl.* settings, or the listener's key store and trust store.",
    ),
    Obstacle.WANTS_LOGIN: (
        "the listener requires SASL authentication with {detail}",
        "Set security.protocol=SASL_SSL (SASL_PLAINTEXT without TLS), sasl.mechanism, "
        "sasl.username and sasl.password in the client.",
    ),
    Obstacle.LOGIN_FAILED: (
        "authentication fails: {detail}",
        "Fix the client's sasl.* settings. Run `minikafka users list` to see which users have a "
        "SCRAM password.",
    ),
}
#: The name of a stopped container no longer resolves, and a proxy closes its connections.
_OF_STOPPED_BROKERS: Final = (
    Obstacle.REFUSED,
    Obstacle.UNREACHABLE,
    Obstacle.UNKNOWN_NAME,
    Obstacle.CLOSED,
)
_ADVERTISE: Final = (
    "Set advertised.listeners of broker {} to the host and port at which clients can reach that "
    "specific broker, such as a container's published port, and restart the broker. Clients "
    "inside and outside a private network need separate listeners."
)


def obstacle_text(probe: Probe) -> str:
    """Describe why a connection attempt failed, as a clause such as "connections are closed
    immediately".
    """
    assert probe.obstacle is not None, "only a failed probe has an obstacle to describe"
    return _OBSTACLES[probe.obstacle][0].format(detail=with_setting_names(probe.detail))


def judge_connection(connection_path: ConnectionPath) -> Iterator[Finding]:
    """Yield a diagnosis for each problem with a client's bootstrap addresses, and then for each
    problem with the addresses that the brokers advertise.
    """
    for probe in connection_path.bootstrap:
        yield from _judge_bootstrap(probe)
    entry_probes = responding_bootstrap_brokers(connection_path)
    if not entry_probes:
        return
    if len({each.cluster_id for each in entry_probes}) > 1:
        yield _several_clusters(entry_probes)
    for broker_id, probe in connection_path.advertised.items():
        yield from _judge_advertised(connection_path, broker_id, probe)
    yield from judge_topic_lists(
        [*entry_probes, *connection_path.advertised.values()], entry_probes[0].cluster_id
    )


def responding_bootstrap_brokers(connection_path: ConnectionPath) -> list[Probe]:
    """Return the connection test results of those bootstrap addresses at which a broker responded
    with a non-empty broker list.
    """
    return [each for each in connection_path.bootstrap if each.nodes and _is_broker(each)]


def reached_brokers(connection_path: ConnectionPath) -> dict[int, Probe]:
    """Return the brokers that appear to respond at their advertised addresses, by broker id."""
    return {
        broker_id: probe
        for broker_id, probe in connection_path.advertised.items()
        if _is_broker(probe) and describe_other_node(connection_path, broker_id, probe) is None
    }


def skipped_connection_checks(connection_path: ConnectionPath) -> Iterator[str]:
    """Yield a message if the client could not verify that each advertised address leads to the
    right broker, which requires the DescribeConfigs permission.

    Yield nothing for a cluster with a single broker.
    """
    unknown = [
        id_ for id_, probe in reached_brokers(connection_path).items() if probe.node_id is None
    ]
    if unknown and len(connection_path.advertised) > 1:
        yield (
            "whether each advertised address leads to the right broker: this check requires the "
            "DescribeConfigs permission on the cluster."
        )


def web_address(text: str) -> Finding:
    """Return a diagnosis that explains that the bootstrap address `text` is an HTTP URL, which
    brokers do not support.
    """
    return Finding(
        "http-address",
        f"{text} is an HTTP address. Brokers do not support HTTP and close such connections.",
        "Give Kafka clients the address as HOST:PORT, and do not point a browser, curl, a health "
        f"check or a metrics scraper at that port. {_HUGE_REQUESTS}",
        (text,),
    )


def _is_broker(probe: Probe) -> bool:
    return probe.obstacle is None and not probe.is_controller


def _judge_bootstrap(probe: Probe) -> Iterator[Finding]:
    at = (str(probe.address),)
    if probe.obstacle is not None:
        code = probe.obstacle.name.lower().replace("_", "-")
        problem = f"At {probe.address}, {obstacle_text(probe)}."
        yield Finding(code, problem, _OBSTACLES[probe.obstacle][1], at)
    elif probe.is_controller:
        yield Finding(
            "controller-port",
            f"{probe.address} is a controller listener, which does not serve clients.",
            "Use the port of a listener that is not in controller.listener.names.",
            at,
        )
    elif not probe.nodes:
        yield Finding(
            "no-brokers",
            f"The broker at {probe.address} does not advertise any active brokers to clients.",
            "The broker is starting or stopping, is fenced, or has no entry for this listener in "
            "advertised.listeners. Run `minikafka doctor server.properties` on the broker's "
            "machine.",
            at,
        )


def _judge_advertised(
    connection_path: ConnectionPath, broker_id: int, probe: Probe
) -> Iterator[Finding]:
    entry_probes = responding_bootstrap_brokers(connection_path)
    advertisement = f"Broker {broker_id} advertises {probe.address}"
    remedy, at = _ADVERTISE.format(broker_id), (str(probe.address),)
    if may_have_stopped(connection_path, broker_id):
        yield stopped_or_unreachable(broker_id, probe, remedy)
    elif probe.obstacle is not None:
        alive_at = [each.address for each in entry_probes if each.node_id == broker_id]
        if alive_at or len(connection_path.advertised) == 1:
            remedy += f" The broker responds at {(alive_at or [entry_probes[0].address])[0]}."
        elif probe.obstacle is Obstacle.SILENT:
            remedy = (
                f"{_OBSTACLES[Obstacle.SILENT][1]} If the broker is healthy, its advertised "
                f"address is wrong. {remedy}"
            )
        effect = "Clients can list topics, but producing and consuming hang"
        problem = f"{advertisement}, where {obstacle_text(probe)}. {effect}."
        yield Finding("advertised-unreachable", problem, remedy, at)
    elif (other_node := describe_other_node(connection_path, broker_id, probe)) is not None:
        yield Finding("advertised-elsewhere", f"{advertisement}, but {other_node}.", remedy, at)
    elif _is_local_host(probe.address.host) and not entry_probes[0].is_loopback:
        problem = (
            f"{advertisement}, so clients on other machines try to connect to their own machine."
        )
        yield Finding("advertised-loopback", problem, remedy, at)


def may_have_stopped(connection_path: ConnectionPath, broker_id: int) -> bool:
    """Return whether a stop is the most likely reason why a broker's advertised address fails.

    The cluster lists a broker for some seconds after it has stopped. A wrong address is more likely
    if the broker responds at another address, or if no advertised address works.
    """
    return (
        connection_path.advertised[broker_id].obstacle in _OF_STOPPED_BROKERS
        and all(each.node_id != broker_id for each in responding_bootstrap_brokers(connection_path))
        and bool(reached_brokers(connection_path))
    )


def stopped_or_unreachable(broker_id: int, probe: Probe, address_remedy: str) -> Finding:
    """Return the diagnosis for a broker that `may_have_stopped`."""
    return Finding(
        "advertised-unreachable",
        f"Broker {broker_id} is down or cannot be reached. It advertises {probe.address}, where "
        f"{obstacle_text(probe)}.",
        "Run `minikafka doctor server.properties` on the broker's machine, because it may have "
        "just stopped, be frozen or have a stalled disk. If it is healthy, a firewall blocks the "
        f"address or the address is wrong. {address_remedy}",
        (str(probe.address),),
    )


def without_stopped_brokers(report: Report, connection_path: ConnectionPath) -> Report:
    """Remove the findings about the addresses of those brokers that the report lists as down.

    The cluster can notice that a broker has stopped after the doctor has tried its address.
    """
    down = {id_ for each in report.findings if each.code == "broker-down" for id_ in each.subjects}
    addresses = {
        str(probe.address)
        for broker_id, probe in connection_path.advertised.items()
        if str(broker_id) in down
    }
    kept = (
        each
        for each in report.findings
        if each.code != "advertised-unreachable" or addresses.isdisjoint(each.subjects)
    )
    return replace(report, findings=tuple(kept))


def describe_other_node(
    connection_path: ConnectionPath, broker_id: int, probe: Probe
) -> str | None:
    """Describe the unexpected node that responds at a broker's advertised address. Return None if
    the expected broker responds there.
    """
    if probe.is_controller:
        return "that address is a controller listener"
    if probe.cluster_id != responding_bootstrap_brokers(connection_path)[0].cluster_id:
        return f"a broker of another cluster responds there ({probe.cluster_id})"
    if probe.node_id == ANOTHER_NODE:
        return "another broker responds there"
    if probe.node_id is not None:
        return None if probe.node_id == broker_id else f"broker {probe.node_id} responds there"
    sharing = [
        id_ for id_, each in connection_path.advertised.items() if each.address == probe.address
    ]
    sharing.remove(broker_id)
    return f"that is also the address of {named('broker', sharing)}" if sharing else None


def _is_local_host(host: str) -> bool:
    try:
        return ip_address(host).is_loopback or ip_address(host).is_unspecified
    except ValueError:
        return host.lower() == "localhost"


def _several_clusters(entry_probes: Sequence[Probe]) -> Finding:
    clusters = some(f"{each.address} (cluster {each.cluster_id})" for each in entry_probes)
    first, *others = {each.cluster_id for each in entry_probes}
    is_misread = all(differ_only_in_backslashes(first, each) for each in others)
    return Finding(
        "several-clusters",
        f"The bootstrap addresses belong to different clusters: {clusters}.",
        BACKSLASH_ADVICE
        if is_misread
        else "Give a client the addresses of only one cluster. If these nodes should form one "
        "cluster, some were formatted with a different cluster id. Run `minikafka doctor "
        "server.properties` on each node.",
        tuple(str(each.address) for each in entry_probes),
    )


def judge_topic_lists(probes: Iterable[Probe], cluster_id: str | None) -> Iterator[Finding]:
    """Yield a diagnosis if brokers of the same cluster report different sets of topics."""
    brokers = [each for each in probes if _is_broker(each) and each.cluster_id == cluster_id]
    everything = frozenset[str]().union(*(each.topics for each in brokers))
    lacking = {str(each.address): everything - each.topics for each in brokers}
    addresses = [address for address, topics in lacking.items() if topics]
    if addresses:
        topics = sorted(frozenset[str]().union(*lacking.values()))
        yield Finding(
            "topics-differ",
            f"The brokers report different sets of topics. {named('Topic', topics)} cannot be "
            f"seen at {some(addresses)}.",
            "A broker cannot reach the controller, or voters with empty logs formed a majority "
            "after nodes were added or replaced. Do not delete any directories. Run `minikafka "
            "doctor server.properties` on each node.",
            tuple(topics),
        )
