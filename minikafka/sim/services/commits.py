"""Adds the offset commits and the transactions of the SDK's clients to the timeline."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.end_txn import EndTxnResponse
from minikafka.protocol.messages.offset_commit import OffsetCommitResponse
from minikafka.protocol.messages.txn_offset_commit import TxnOffsetCommitResponse
from minikafka.sim.process import PROCESS
from minikafka_client import ClientError
from minikafka_client.cluster import Cluster


@contextmanager
def logging_commits(log: Callable[[str], None]) -> Iterator[None]:
    """Log each commit when it is sent, because the sender may crash before the response arrives.

    A commit that is retried adds a line only when its result changes.
    """
    ask = Cluster.ask
    latest: dict[object, tuple[str, str]] = {}

    async def watched(
        cluster: Cluster, node: Any, request: Any, kind: Any, *rest: Any, **options: Any
    ) -> Any:
        process = PROCESS.get(None)
        if process is None or not (action := _describe(request, kind, options.get("at_most"))):
            return await ask(cluster, node, request, kind, *rest, **options)
        previous_action, failure = latest.get(cluster, ("", ""))
        if action != previous_action or not failure:
            log(f"{process.machine.name}: {action}")
            failure = ""

        def finish(error: str) -> None:
            latest[cluster] = action, error
            if error != failure:
                outcome = f"fails with {error}" if error else "succeeds on a retry"
                log(f"{process.machine.name}: that request {outcome}")

        try:
            response = await ask(cluster, node, request, kind, *rest, **options)
        except ClientError as error:
            finish(type(error).__name__)
            raise
        finish(_first_error(response))
        return response

    with patch.object(Cluster, "ask", watched):
        yield


def _describe(request: Any, response_type: object, version: int | None) -> str:
    if response_type is OffsetCommitResponse:
        return f"commits {_offsets(request)}"
    if response_type is TxnOffsetCommitResponse:
        return f"adds {_offsets(request(version))} to its transaction"
    if response_type is EndTxnResponse:
        return f"{'commits' if request.committed else 'aborts'} its transaction"
    return ""


def _offsets(request: Any) -> str:
    return ", ".join(
        f"{topic.name}-{each.partition_index} at {each.committed_offset}"
        for topic in request.topics
        for each in topic.partitions
    )


def _first_error(response: Any) -> str:
    if isinstance(response, EndTxnResponse):
        codes = [response.error_code]
    else:
        codes = [each.error_code for topic in response.topics for each in topic.partitions]
    return next((ErrorCode(code).name for code in codes if code), "")
