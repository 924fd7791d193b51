"""Diagnoses why a client cannot connect to the brokers, or reaches a different node than
advertised.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_address
from typing import Final

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.wording import named, some
from minikafka.doctor.observations import ANOTHER_NODE, Obstacle, Visit, Way
from minikafka.wording import with_setting_names

_HUGE_REQUESTS: Final = (
    "If a broker logs a request size of 1195725856 bytes, it received HTTP. A size of about "
    "369295617 bytes means that it received TLS."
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
        "port closed until a majority of the voters is available. For details, run `minikafka "
        "doctor server.properties` on its machine.",
    ),
    Obstacle.UNREACHABLE: (
        "a connection cannot be established ({detail})",
        "Check the address, that the machine is running, and any firewalls in between.",
    ),
    Obstacle.SILENT: (
        "connections are accepted but requests get no response",
        "The broker is frozen, overloaded, out of file descriptors, or still waiting for a "
        "majority of the voters. Run `minikafka doctor server.properties` on its machine.",
    ),
    Obstacle.CLOSED: (
        "connections are closed immediately",
        "A proxy or a container's published port may have no broker behind it, or the broker has "
        "reached its limit of connections (max.connections, max.connections.per.ip) or open "
        "files. Run `minikafka doctor server.properties` on its machine.",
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
_ADVERTISE: Final = (
    "Set advertised.listeners of broker {} to the host and port at which clients can reach that "
    "specific broker, such as a container's published port, and restart the broker. Clients "
    "inside and outside a private network need separate listeners."
)


def obstacle_text(visit: Visit) -> str:
    """Describe why a connection attempt failed, as a clause for use in a finding."""
    assert visit.obstacle is not None, "only a failed probe has an obstacle to describe"
    return _OBSTACLES[visit.obstacle][0].format(detail=with_setting_names(visit.detail))


def judge_way(way: Way) -> Iterator[Finding]:
    """Yield findings for the bootstrap addresses, then for the advertised addresses."""
    for visit in way.bootstrap:
        yield from _judge_bootstrap(visit)
    entered = entrances(way)
    if not entered:
        return
    if len({each.cluster_id for each in entered}) > 1:
        yield _several_clusters(entered)
    for broker_id, visit in way.advertised.items():
        yield from _judge_advertised(way, broker_id, visit)
    yield from judge_topic_lists([*entered, *way.advertised.values()], entered[0].cluster_id)


def entrances(way: Way) -> list[Visit]:
    """Return the probes of the bootstrap addresses that returned a list of brokers."""
    return [each for each in way.bootstrap if each.nodes and _is_broker(each)]


def reached_brokers(way: Way) -> dict[int, Visit]:
    """Return the brokers that appear to respond at their advertised addresses, by broker id."""
    return {
        broker_id: visit
        for broker_id, visit in way.advertised.items()
        if _is_broker(visit) and _stranger(way, broker_id, visit) is None
    }


def unseen_on_way(way: Way) -> Iterator[str]:
    """Yield a line for each connection check that the client lacked permission to run."""
    unknown = [id_ for id_, visit in reached_brokers(way).items() if visit.node_id is None]
    if unknown and len(way.advertised) > 1:
        yield (
            "whether each advertised address leads to the right broker: this check requires the "
            "DescribeConfigs permission on the cluster."
        )


def web_address(text: str) -> Finding:
    """Return the finding for a bootstrap address that was given as an HTTP URL."""
    return Finding(
        "http-address",
        f"{text} is an HTTP address. Brokers do not support HTTP and close such connections.",
        "Give Kafka clients the address as HOST:PORT, and do not point a browser, curl, a health "
        f"check or a metrics scraper at that port. {_HUGE_REQUESTS}",
        (text,),
    )


def _is_broker(visit: Visit) -> bool:
    return visit.obstacle is None and not visit.is_controller


def _judge_bootstrap(visit: Visit) -> Iterator[Finding]:
    at = (str(visit.address),)
    if visit.obstacle is not None:
        code = visit.obstacle.name.lower().replace("_", "-")
        problem = f"At {visit.address}, {obstacle_text(visit)}."
        yield Finding(code, problem, _OBSTACLES[visit.obstacle][1], at)
    elif visit.is_controller:
        yield Finding(
            "controller-port",
            f"{visit.address} is a controller listener, which does not serve clients.",
            "Use the port of a listener that is not in controller.listener.names.",
            at,
        )
    elif not visit.nodes:
        yield Finding(
            "no-brokers",
            f"The broker at {visit.address} does not advertise any brokers to clients.",
            "The broker is starting, is fenced, or has no entry for this listener in "
            "advertised.listeners. Run `minikafka doctor server.properties` on its machine.",
            at,
        )


def _judge_advertised(way: Way, broker_id: int, visit: Visit) -> Iterator[Finding]:
    entered = entrances(way)
    told = f"Broker {broker_id} advertises {visit.address}"
    remedy, at = _ADVERTISE.format(broker_id), (str(visit.address),)
    if visit.obstacle is not None:
        alive_at = [each.address for each in entered if each.node_id == broker_id]
        if alive_at or len(way.advertised) == 1:
            remedy += f" The broker responds at {(alive_at or [entered[0].address])[0]}."
        elif visit.obstacle is Obstacle.SILENT:
            remedy = (
                f"{_OBSTACLES[Obstacle.SILENT][1]} If the broker is healthy, its advertised "
                f"address is wrong. {remedy}"
            )
        else:
            remedy = (
                f"{remedy} If the address is correct, the broker has just stopped or is frozen, "
                "so restart it."
            )
        effect = "Clients can list topics, but producing and consuming hang"
        problem = f"{told}, where {obstacle_text(visit)}. {effect}."
        yield Finding("advertised-unreachable", problem, remedy, at)
    elif (stranger := _stranger(way, broker_id, visit)) is not None:
        yield Finding("advertised-elsewhere", f"{told}, but {stranger}.", remedy, at)
    elif _means_own_machine(visit.address.host) and not entered[0].is_loopback:
        problem = f"{told}, so clients on other machines try to connect to their own machine."
        yield Finding("advertised-loopback", problem, remedy, at)


def _stranger(way: Way, broker_id: int, visit: Visit) -> str | None:
    """Describe the node that responds at a broker's address, or return None if it is that
    broker.
    """
    if visit.is_controller:
        return "that address is a controller listener"
    if visit.cluster_id != entrances(way)[0].cluster_id:
        return f"a broker of another cluster responds there ({visit.cluster_id})"
    if visit.node_id == ANOTHER_NODE:
        return "another broker responds there"
    if visit.node_id is not None:
        return None if visit.node_id == broker_id else f"broker {visit.node_id} responds there"
    sharing = [id_ for id_, each in way.advertised.items() if each.address == visit.address]
    sharing.remove(broker_id)
    return f"that is also the address of {named('broker', sharing)}" if sharing else None


def _means_own_machine(host: str) -> bool:
    try:
        return ip_address(host).is_loopback or ip_address(host).is_unspecified
    except ValueError:
        return host.lower() == "localhost"


def _several_clusters(entered: Sequence[Visit]) -> Finding:
    clusters = some(f"{each.address} (cluster {each.cluster_id})" for each in entered)
    return Finding(
        "several-clusters",
        f"The bootstrap addresses belong to different clusters: {clusters}.",
        "Give a client the addresses of only one cluster. If these nodes should form one "
        "cluster, some were formatted with a different cluster id. Run `minikafka doctor "
        "server.properties` on each node.",
        tuple(str(each.address) for each in entered),
    )


def judge_topic_lists(visits: Iterable[Visit], cluster_id: str | None) -> Iterator[Finding]:
    """Yield a finding if brokers of the same cluster report different sets of topics."""
    brokers = [each for each in visits if _is_broker(each) and each.cluster_id == cluster_id]
    everything = frozenset[str]().union(*(each.topics for each in brokers))
    lacking = {str(each.address): everything - each.topics for each in brokers}
    places = [address for address, topics in lacking.items() if topics]
    if places:
        topics = sorted(frozenset[str]().union(*lacking.values()))
        yield Finding(
            "topics-differ",
            f"The brokers report different sets of topics. {named('Topic', topics)} cannot be "
            f"seen at {some(places)}.",
            "A broker cannot reach the controller, or voters with empty logs formed a majority "
            "after nodes were added or replaced. Do not delete any directories. Run `minikafka "
            "doctor server.properties` on each node.",
            tuple(topics),
        )
