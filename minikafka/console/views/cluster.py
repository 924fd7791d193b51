"""Request handlers for the cluster page: brokers, quorum, timeline, rates and doctor findings."""

from __future__ import annotations

from typing import Final

from minikafka.console.asking import Arguments, Json, long
from minikafka.console.watching.logs import roll_call_question, sizes_question
from minikafka.console.watching.readings import Question
from minikafka.console.watching.topology import Topology, is_under_replicated
from minikafka.console.watching.visit import Visit
from minikafka.doctor import Report, examine_cluster
from minikafka_client import QuorumDescription

_EXAMINED_A_SECOND: Final = 25
_DOCTOR_TIMEOUT_S: Final = 2.5


def keep_history(visit: Visit) -> None:
    """Refresh the data for the timeline and the rate charts, even if no open page shows them."""
    visit.readings.peek(visit.topology_question)
    visit.readings.peek(roll_call_question(visit))
    visit.readings.peek(sizes_question(visit))


async def overview(visit: Visit, _: Arguments) -> Json:
    """Return the brokers, quorum and timeline. This uses only metadata, so it is fast on any
    cluster.
    """
    topology = await visit.topology()
    error = topology.quorum_error
    why = str(error).removeprefix("quorum: ")
    return {
        "id": topology.cluster_id,
        "brokers": describe_brokers(visit, topology),
        "quorum": topology.quorum and _quorum(topology.quorum),
        "topics": len(topology.topics),
        "partitions": len(topology.partitions),
        "underReplicated": sum(map(is_under_replicated, topology.partitions.values())),
        "offline": topology.leader_counts[-1],
        "timeline": visit.history.timeline.shown(),
        "missing": [] if error is None else [f"The quorum could not be described: {why}"],
    }


def describe_brokers(visit: Visit, topology: Topology) -> list[Json]:
    """Return the state, role and replica counts of each broker.

    The active controller is taken from the quorum, because the controller id in a Metadata response
    names an arbitrary broker (KIP-590).
    """
    roles = {}
    if (quorum := topology.quorum) is not None:
        roles = {voter.replica_id: "voter" for voter in quorum.voters}
        roles[quorum.leader_id] = "active controller"
    states = dict.fromkeys(visit.calls.silent, "silent")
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


async def rates(visit: Visit, _: Arguments) -> Json:
    """Return the cluster's record and byte rates, computed from log end offsets and log sizes."""
    sizes = await visit.readings.get(sizes_question(visit))
    return {
        "records": list(visit.history.records.series.points),
        "bytes": list(visit.history.bytes.series.points),
        "sizes": {broker: long(size) for broker, size in sizes.of_brokers.items()},
    }


async def health(visit: Visit, _: Arguments) -> Json:
    """Return the doctor's findings for the cluster.

    After each new timeline event, the result of a quick check is returned until the full check has
    finished. The full check observes groups for several seconds to detect stalled consumers.
    """
    topology = await visit.topology()
    every_s = max(10, len(topology.partitions) / _EXAMINED_A_SECOND)

    def question(name: str, good_for_s: float, **options: float) -> Question[Report]:
        async def ask() -> Report:
            admin = await visit.admin("doctor")
            return await examine_cluster(admin, timeout_s=_DOCTOR_TIMEOUT_S, **options)

        key = name, visit.history.timeline.count
        return Question(key, ask, lambda _: good_for_s, outlives_changes=True)

    report = await visit.readings.get(question("glance", float("inf"), watch_s=0))
    report = visit.readings.peek(question("examination", every_s)) or report
    return {
        "summary": report.summary,
        "findings": [{"problem": each.problem, "remedy": each.remedy} for each in report.findings],
        "unseen": list(report.unseen),
    }
