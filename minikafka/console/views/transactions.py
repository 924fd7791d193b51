"""The request handler that shows open transactions and the partitions that they block."""

from typing import Final

from minikafka.console.arguments import Arguments, Json, long
from minikafka.console.watching.history import NAMED
from minikafka.console.watching.logs import leader_offsets
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session, describe_gaps, known_total
from minikafka.console.watching.topology import Topology
from minikafka.operations import Survey
from minikafka.operations.listings import why_transactions_are_hidden
from minikafka.operations.topics import partition_name
from minikafka.operations.transactions import describe_transactions, list_transactions
from minikafka.text.wording import some_of
from minikafka_client import LogMark, TransactionDescription

_OPEN: Final = ("Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence")
_PARTITIONS_A_SECOND: Final = 150


async def overview(session: Session, arguments: Arguments) -> Json:
    """Return the open transactions, and the producers that hold back a last stable offset.

    Every partition is checked, because no coordinator knows about a hanging transaction (KIP-664).
    The arguments `page` and `openPage` select a page of each list.
    """
    topology = await session.topology()

    async def ask() -> Json:
        survey = await session.survey()
        listed = await list_transactions(survey, states=_OPEN)
        if not survey.gaps and (
            why := await survey.try_request(
                "transactions", lambda _: why_transactions_are_hidden(survey)
            )
        ):
            survey.record_gap("transactions", why)
        names = {each.producer_id: each.transactional_id for each in listed}
        shown, paging = arguments.page_of(sorted(names.values()), name="openPage")
        described = await describe_transactions(survey, shown, if_exists=True)
        total = known_total(len(names), describe_gaps(survey.gaps))
        return {
            "open": [_transaction(each) for each in described if each.state in _OPEN],
            "total": total,
            "openPaging": paging,
            **await _holds(survey, topology, names, arguments),
            "missing": describe_gaps(survey.gaps),
        }

    def ttl_s(found: Json) -> float:
        described = len(found["open"]) + len(found["holds"])
        return 0.5 + described / 10 + len(topology.partitions) / _PARTITIONS_A_SECOND

    key = "transactions", arguments.text("page", ""), arguments.text("openPage", "")
    found = await session.cache.get(Query(key, ask, ttl_s))
    return found | {"now": session.now_ms()}


def _transaction(transaction: TransactionDescription) -> Json:
    return {
        "id": transaction.transactional_id,
        "state": transaction.state,
        "producer": long(transaction.producer_id),
        "epoch": transaction.producer_epoch,
        "started": transaction.start_time_ms,
        "timeoutMs": transaction.timeout_ms,
        "partitions": some_of(
            [partition_name(each) for each in sorted(transaction.partitions)], NAMED
        ),
    }


async def _holds(
    survey: Survey, topology: Topology, names: dict[int, str], arguments: Arguments
) -> Json:
    highs = await leader_offsets(survey, topology, [*topology.partitions], LogMark.HIGH_WATERMARK)
    stables = await leader_offsets(survey, topology, [*highs], LogMark.LAST_STABLE)
    if unknown := [partition_name(each) for each in topology.partitions if each not in stables]:
        survey.record_gap(some_of(unknown, NAMED), "not checked because no leader responded")
    held = sorted((stables[p] - highs[p], p) for p in stables if stables[p] < highs[p])
    topic_partitions, paging = arguments.page_of([each for _, each in held])
    producers = await survey.each(
        topic_partitions,
        partition_name,
        lambda p, ms: survey.admin.describe_producers(p, timeout_ms=ms),
    )
    holds = []
    for topic_partition in topic_partitions:
        by_start = {
            p.transaction_start_offset: p.producer_id for p in producers.get(topic_partition, ())
        }
        holder = by_start.get(stables[topic_partition])
        holds.append(
            {
                "topic": topic_partition.topic,
                "partition": topic_partition.partition,
                "lastStable": long(stables[topic_partition]),
                "highWatermark": long(highs[topic_partition]),
                "producer": long(holder),
                "transaction": None if holder is None else names.get(holder),
            }
        )
    return {"holds": holds, "holdPaging": paging}
