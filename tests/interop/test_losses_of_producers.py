"""Causes the documented losses of third-party producers, and runs their remedies.

Each case is a cell of `make client-faults`. `long_runs/client_faults/cells.py` explains the names.
"""

from pathlib import Path

import pytest
from harness.brokers.broker import Software, target
from harness.promises import shows
from long_runs.client_faults.cells import Cell
from long_runs.client_faults.exemptions import unexpected
from long_runs.client_faults.run import run_cells
from long_runs.client_faults.verdict import Failure, Result

ATTEMPT_COUNT = 5
"""Some losses depend on a race in the client, so a cell gets several attempts to cause its loss."""


async def check(
    directory: Path, losing: dict[str, Failure], remedied: list[str]
) -> dict[str, Result]:
    """Assert that each losing cell can have its failure, and that the remedied ones have none.

    Return the result of each cell's last attempt.
    """
    results: dict[str, Result] = {}
    pending = [*losing, *remedied]
    for attempt in range(ATTEMPT_COUNT):
        ran = await run_cells([Cell.parse(name) for name in pending], directory / str(attempt))
        results |= zip(pending, ran, strict=True)
        for name in remedied:
            assert not results[name].failures, results[name].with_trace()
        pending = [name for name in losing if losing[name] not in results[name].failures]
        if not pending:
            break
    assert not pending, results[pending[0]].with_trace()
    return results


@shows("With `idempotent: true`, kafkajs", "Replace the producer after a failed send.")
async def test_kafkajs_loses_the_record_after_a_failed_send(tmp_path: Path) -> None:
    cell = "v2/kafkajs/plain/Produce/error+outage"
    await check(tmp_path, {cell: Failure.LOST}, [f"{cell}/replace"])


@shows(
    "aiokafka and kafka-python report a successful commit",
    "Wait for the result of every send before you commit. After any error, replace the producer.",
)
async def test_a_commit_succeeds_after_a_failed_send(tmp_path: Path) -> None:
    too_large = "v2/aiokafka/commit/none/too-large"
    cells = [too_large, "v2/kafka-python/commit/Produce/lost+outage"]
    losing = dict.fromkeys(cells, Failure.FAILED_SEND_COMMITTED)
    results = await check(tmp_path, losing, [f"{cell}/replace" for cell in cells])
    assert [each.input for each in results[too_large].visible] == [0]


@shows(
    "In version 1, a batch that",
    "Check every send before you commit or abort, and replace the producer after a failed one.",
    "With confluent-kafka, `flush()` before `abort_transaction()` is enough.",
    "sarama 1.63 needs no remedy.",
)
async def test_a_late_batch_joins_the_next_transaction(tmp_path: Path) -> None:
    """Java needs its delivery to time out at one moment of its abort, so only its remedy runs."""
    cell = "v1/{}/abort/Produce/late-start+reset".format
    losing = {
        cell("kafka-python"): Failure.ABORTED_VISIBLE,
        cell("confluent-kafka"): Failure.DISPLACED,
        cell("kafkajs"): Failure.DISPLACED,
    }
    remedied = [f"{name}/replace" for name in (*losing, cell("java"))]
    await check(tmp_path, losing, [*remedied, f"{cell('confluent-kafka')}/flush", cell("sarama")])


@shows(
    "kafkajs keeps retrying a send",
    "Await every send before you abort. After any error, replace the producer.",
)
async def test_kafkajs_repeats_an_aborted_send_in_a_later_transaction(tmp_path: Path) -> None:
    cell = "v2/kafkajs/abort-slow/AddPartitionsToTxn/lost"
    await check(tmp_path, {cell: Failure.ABORTED_VISIBLE}, [f"{cell}/replace"])


@shows("In version 1, a late TxnOffsetCommit", "Use version 2.")
async def test_a_late_offset_commit_moves_the_group_back(tmp_path: Path) -> None:
    cell = "v{}/{}/commit/TxnOffsetCommit/late-end".format
    clients = "java", "minikafka"
    losing = {cell(1, client): Failure.WRONG_OFFSET for client in clients}
    await check(tmp_path, losing, [cell(2, client) for client in clients])


@pytest.mark.skipif(target() is Software.APACHE, reason="Kafka loses the record")
async def test_the_transaction_after_an_abort_keeps_its_record(tmp_path: Path) -> None:
    """Both clients reuse a stored batch's sequence number, and get `UNKNOWN_PRODUCER_ID`."""
    clients = "confluent-kafka", "kafkajs"
    cells = [Cell.parse(f"v2/{client}/abort/Produce/unanswered+outage") for client in clients]
    confluent, kafkajs = await run_cells(cells, tmp_path)
    assert not confluent.failures, confluent.with_trace()
    assert confluent.producer_count == 1, confluent.with_trace()
    assert not unexpected(kafkajs), kafkajs.with_trace()
