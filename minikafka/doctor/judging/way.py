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

_HUGE_REQUESTS: Final = (
    "A broker that logs a request of 1195725856 bytes was spoken to in HTTP, one of about "
    "369295617 bytes in TLS."
)
_OBSTACLES: Final = {
    Obstacle.UNKNOWN_NAME: (
        "the host name cannot be resolved here ({detail})",
        "Check its spelling. The name of a container or pod is known only inside its network.",
    ),
    Obstacle.REFUSED: (
        "nothing listens (connection refused)",
        "Check that the broker runs, that `listeners` has this port on this interface, and that a "
        "container publishes it. A broker keeps its port closed until a majority of the voters is "
        "up: run `minikafka doctor server.properties` on its machine.",
    ),
    Obstacle.UNREACHABLE: (
        "no connection comes about ({detail})",
        "Check the address, that the machine is up, and the firewalls on the way.",
    ),
    Obstacle.SILENT: (
        "connections are accepted but nothing answers",
        "The broker is frozen or overloaded, has no file descriptors left, or still waits for a "
        "majority of the voters: run `minikafka doctor server.properties` on its machine.",
    ),
    Obstacle.CLOSED: (
        "connections are closed at once",
        "A proxy or a container's published port may lead nowhere, or the broker is at its limit "
        "of connections (max.connections, max.connections.per.ip) or of open files: run "
        "`minikafka doctor server.properties` on its machine.",
    ),
    Obstacle.WEB_SERVER: (
        "a web server answers (HTTP), not a broker",
        "Take a port from the broker's `listeners`, not that of a console, registry or exporter.",
    ),
    Obstacle.NOT_KAFKA: (
        "something else than a broker answers ({detail})",
        "Take a port from the broker's `listeners`.",
    ),
    Obstacle.WANTS_TLS: (
        "the listener speaks TLS and the client does not",
        "Set security.protocol=SSL or SASL_SSL in the client, and ssl.ca.location if the "
        "certificate is from an authority of your own.",
    ),
    Obstacle.WANTS_NO_TLS: (
        "the client speaks TLS and the listener is plain",
        "Set security.protocol=PLAINTEXT or SASL_PLAINTEXT in the client, or take the port of a "
        f"listener with TLS. {_HUGE_REQUESTS}",
    ),
    Obstacle.TLS_FAILED: (
        "TLS fails: {detail}",
        "Mend the client's ssl.* settings, or the listener's key store and trust store.",
    ),
    Obstacle.WANTS_LOGIN: (
        "the listener wants a SASL login by {detail}",
        "Set security.protocol=SASL_SSL (SASL_PLAINTEXT without TLS), sasl.mechanism, "
        "sasl.username and sasl.password in the client.",
    ),
    Obstacle.LOGIN_FAILED: (
        "the login fails: {detail}",
        "Mend the client's sasl.* settings; `minikafka users list` shows who has a SCRAM password.",
    ),
}
_SETTING_OF_ARGUMENT: Final = {
    "ssl_cafile": "ssl.ca.location",
    "ssl_certfile": "ssl.certificate.location",
    "ssl_check_hostname": "ssl.endpoint.identification.algorithm",
    "security_protocol": "security.protocol",
    "sasl_mechanism": "sasl.mechanism",
    "sasl_username": "sasl.username",
    "sasl_password": "sasl.password",
    "sasl_token_provider": "sasl.oauthbearer.token.endpoint.url",
}
_ADVERTISE: Final = (
    "Set advertised.listeners of broker {} to the host and port by which clients reach that very "
    "broker, such as a container's published port, and restart it. Clients inside and outside of "
    "a network need a listener each."
)


def obstacle_text(visit: Visit) -> str:
    """Describe why a connection attempt failed, as a clause for use in a finding."""
    assert visit.obstacle is not None, "asked only of a visit that failed"
    detail = visit.detail
    for argument, setting in _SETTING_OF_ARGUMENT.items():
        detail = detail.replace(argument, setting)
    return _OBSTACLES[visit.obstacle][0].format(detail=detail)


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
            "whether the broker at each advertised address is the one advertised: that takes "
            "DescribeConfigs on the cluster."
        )


def web_address(text: str) -> Finding:
    """Return the finding for a bootstrap address that was given as an HTTP URL."""
    return Finding(
        "http-address",
        f"{text} is an address for HTTP, which brokers do not speak: they close such connections.",
        "Give Kafka's clients HOST:PORT, and point no browser, curl, health check or scraper at "
        f"that port. {_HUGE_REQUESTS}",
        (text,),
    )


def _is_broker(visit: Visit) -> bool:
    return visit.obstacle is None and not visit.is_controller


def _judge_bootstrap(visit: Visit) -> Iterator[Finding]:
    at = (str(visit.address),)
    if visit.obstacle is not None:
        code = visit.obstacle.name.lower().replace("_", "-")
        problem = f"At {visit.address} {obstacle_text(visit)}."
        yield Finding(code, problem, _OBSTACLES[visit.obstacle][1], at)
    elif visit.is_controller:
        yield Finding(
            "controller-port",
            f"{visit.address} is a controller's listener, which serves no clients.",
            "Take the port of a listener that is not in controller.listener.names.",
            at,
        )
    elif not visit.nodes:
        yield Finding(
            "no-brokers",
            f"The broker at {visit.address} names no broker that clients could use.",
            "It is starting or fenced, or has no entry for this listener in advertised.listeners: "
            "run `minikafka doctor server.properties` on its machine.",
            at,
        )


def _judge_advertised(way: Way, broker_id: int, visit: Visit) -> Iterator[Finding]:
    entered = entrances(way)
    told = f"Broker {broker_id} advertises {visit.address}"
    remedy, at = _ADVERTISE.format(broker_id), (str(visit.address),)
    if visit.obstacle is not None:
        alive_at = [each.address for each in entered if each.node_id == broker_id]
        if alive_at or len(way.advertised) == 1:
            remedy += f" It answers at {(alive_at or [entered[0].address])[0]}."
        elif visit.obstacle is Obstacle.SILENT:
            remedy = f"{_OBSTACLES[Obstacle.SILENT][1]} If it is well: {remedy}"
        else:
            remedy = f"{remedy} Or that broker has just stopped or hangs: then start it again."
        effect = "topics can be listed, but producing and consuming hang"
        problem = f"{told}, where {obstacle_text(visit)}: {effect}."
        yield Finding("advertised-unreachable", problem, remedy, at)
    elif (stranger := _stranger(way, broker_id, visit)) is not None:
        yield Finding("advertised-elsewhere", f"{told}, but {stranger}.", remedy, at)
    elif _means_own_machine(visit.address.host) and not entered[0].is_loopback:
        problem = f"{told}, which leads clients on other machines to themselves."
        yield Finding("advertised-loopback", problem, remedy, at)


def _stranger(way: Way, broker_id: int, visit: Visit) -> str | None:
    """Describe the node that responds at a broker's address, or return None if it is that
    broker.
    """
    if visit.is_controller:
        return "that is a controller's listener"
    if visit.cluster_id != entrances(way)[0].cluster_id:
        return f"a broker of another cluster answers there ({visit.cluster_id})"
    if visit.node_id == ANOTHER_NODE:
        return "another broker answers there"
    if visit.node_id is not None:
        return None if visit.node_id == broker_id else f"broker {visit.node_id} answers there"
    sharing = [id_ for id_, each in way.advertised.items() if each.address == visit.address]
    sharing.remove(broker_id)
    return f"that is also the address of {named('broker', sharing)}" if sharing else None


def _means_own_machine(host: str) -> bool:
    try:
        return ip_address(host).is_loopback or ip_address(host).is_unspecified
    except ValueError:
        return host.lower() == "localhost"


def _several_clusters(entered: Sequence[Visit]) -> Finding:
    clusters = some(f"{each.address} of {each.cluster_id}" for each in entered)
    return Finding(
        "several-clusters",
        f"The bootstrap addresses are of different clusters: {clusters}.",
        "Give a client the addresses of one cluster. If they are meant to be one, some were "
        "formatted with another cluster id: run `minikafka doctor server.properties` on each.",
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
            f"The brokers do not have the same topics: {named('topic', topics)} cannot be seen "
            f"at {some(places)}.",
            "A broker is cut off from the controller, or empty voters were a majority and elected "
            "each other after nodes were added or replaced. Delete no directory, and run "
            "`minikafka doctor server.properties` on each node.",
            tuple(topics),
        )
