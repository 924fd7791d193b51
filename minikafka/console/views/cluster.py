"""Request handlers for the cluster page: brokers, quorum, timeline, rates and doctor findings."""

from typing import Final

from minikafka.console.arguments import Arguments, Json, long
from minikafka.console.watching.logs import sizes_query
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session
from minikafka.console.watching.topology import Topology
from minikafka.doctor import Report, examine_cluster
from minikafka.operations.cluster import SILENT_CONTROLLER
from minikafka_client import QuorumDescription, Timeout

_EXAMINED_A_SECOND: Final = 25
_DOCTOR_TIMEOUT_S: Final = 2.5
_OUTAGE_CODES: Final = (
    "leader-without-log",
    "no-answer",
    "no-controller",
    "no-intact-copy",
    "no-leader",
    "only-replica-away",
    "under-min-isr",
)
"""The codes of the doctor's findings that mean that some requests of clients fail."""


def keep_history(session: Session) -> None:
    """Start a background refresh of any expired data behind the console's event timeline and
    throughput charts, even if no browser is showing them.
    """
    session.cache.peek(session.topology_query)
    session.cache.peek(sizes_query(session))
    session.cache.refresh_followed()


async def overview(session: Session, _: Arguments) -> Json:
    """Return the cluster's brokers, quorum and event timeline. This handler reads only metadata, so
    it is fast even on a large cluster.
    """
    topology = await session.topology()
    error = topology.quorum_error
    why = SILENT_CONTROLLER if isinstance(error, Timeout) else str(error).removeprefix("quorum: ")
    return {
        "id": topology.cluster_id,
        "brokers": describe_brokers(session, topology),
        "quorum": topology.quorum and _quorum(topology.quorum),
        "topics": len(topology.topics),
        "partitions": len(topology.partitions),
        "underReplicated": topology.under_replicated.total(),
        "offline": topology.leader_counts[-1],
        "timeline": session.history.timeline.shown(),
        "missing": [] if error is None else [f"The quorum could not be described: {why}"],
    }


def describe_brokers(session: Session, topology: Topology) -> list[Json]:
    """Return the state, role and replica counts of each broker.

    The active controller is taken from the quorum, because the controller id in a Metadata response
    names an arbitrary broker (KIP-590).
    """
    roles = {}
    if (quorum := topology.quorum) is not None:
        roles = {voter.replica_id: "voter" for voter in quorum.voters}
        roles[quorum.leader_id] = "active controller"
    states = dict.fromkeys(topology.unresponsive, "silent")
    return [
        {
            "id": each.node_id,
            "address": f"{each.host}:{each.port}",
            "rack": each.rack,
            "state": "fenced" if each.is_fenced else states.get(each.node_id, "up"),
            "role": roles.get(each.node_id, "role unknown" if quorum is None else "broker only"),
            "leaders": topology.leader_counts[each.node_id],
            "replicas": topology.replica_counts[each.node_id],
        }
        for each in topology.brokers
    ]


def _quorum(quorum: QuorumDescription) -> Json:
    replicas = sorted(quorum.voters + quorum.observers)
    return {
        "leader": quorum.leader_id,
        "epoch": quorum.leader_epoch,
        "highWatermark": long(quorum.high_watermark),
        "replicas": [
            {"id": r.replica_id, "isVoter": r in quorum.voters, "logEnd": long(r.log_end_offset)}
            for r in replicas
        ],
    }


async def rates(session: Session, _: Arguments) -> Json:
    """Return the history of the cluster's record and byte rates, and the size of each broker.

    Rates come from the growth of offsets and log sizes. Kafka's protocol reports no read rates.
    """
    sizes = await session.cache.get(sizes_query(session))
    return {
        "records": list(session.history.records.series.points),
        "bytes": list(session.history.bytes.series.points),
        "sizes": {broker: long(size) for broker, size in sizes.of_brokers.items()},
    }


async def health(session: Session, _: Arguments) -> Json:
    """Return the problems that `minikafka doctor` finds in the cluster.

    The doctor's full check observes groups for several seconds to detect stalled consumers. After
    each change in the cluster, such as a new leader, this handler therefore returns the result of a
    quick check until a new full check has finished.
    """
    topology = await session.topology()
    every_s = max(10, len(topology.partitions) / _EXAMINED_A_SECOND)

    def query(name: str, ttl_s: float, **options: float) -> Query[Report]:
        async def ask() -> Report:
            admin = await session.admin("doctor")
            return await examine_cluster(admin, timeout_s=_DOCTOR_TIMEOUT_S, **options)

        key = name, session.history.timeline.count
        return Query(key, ask, lambda _: ttl_s, outlives_changes=True)

    report = await session.cache.get(query("glance", float("inf"), watch_s=0))
    report = session.cache.peek(query("examination", every_s)) or report
    return {
        "summary": " ".join(each.problem for each in session.outage) or report.summary,
        "isOutage": bool(session.outage) or any(f.code in _OUTAGE_CODES for f in report.findings),
        "findings": [{"problem": each.problem, "remedy": each.remedy} for each in report.findings],
        "unseen": list(report.unseen),
    }
