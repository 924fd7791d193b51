"""Implements `minikafka consume --share`, which consumes as a member of a share group (KIP-932).

The command accepts a record only after flushing it to stdout. Records that could not be written are
released on exit, so that the broker delivers them to another member.
"""

from __future__ import annotations

import asyncio
import math
import sys
from argparse import Namespace
from typing import Final

from minikafka.cli.commands.consume.missing_topics import topics_to_await
from minikafka.cli.commands.consume.offsets import BEGINNING, END, parse_range
from minikafka.cli.commands.consume.printing import Printer
from minikafka.cli.connecting.administration import new_survey
from minikafka.cli.connecting.client_configs import (
    REGISTRY,
    SHARE_CONSUMER,
    admin_arguments,
    configured_arguments,
    pop_registry_arguments,
)
from minikafka.cli.connecting.running import connected
from minikafka.cli.connecting.selection import select_topics
from minikafka.cli.exits import FAILED, OK, ToolError, UsageError
from minikafka.cli.terminal.broken_pipe import stop_on_broken_pipe
from minikafka.cli.terminal.progress import Progress
from minikafka.cli.terminal.record_writer import RecordWriter
from minikafka_client import Admin, ShareConsumer, ShareRecord

_MAX_RECORDS: Final = 500
_IDLE_MS: Final = 1000
_STARTS: Final = {None: None, BEGINNING: "earliest", END: "latest"}


async def consume_share_group(options: Namespace) -> int:
    """Print and accept records from a share group, and return the exit status."""
    wanted = parse_range(options.offsets)
    if wanted.word not in _STARTS or wanted[1:] != (None, None, None):
        raise UsageError(
            "with --share, -o must be beginning or end, and applies only to a group that has not "
            "started consuming"
        )
    if options.group or options.partitions or options.isolation:
        raise UsageError(
            "--share cannot be combined with -g, -p or --isolation, because the share group "
            "controls assignment and isolation"
        )
    arguments = configured_arguments(options, {**SHARE_CONSUMER, **REGISTRY})
    printer = Printer(options, pop_registry_arguments(arguments))
    bootstrap = arguments.pop("bootstrap", options.bootstrap_server)
    async with connected(Admin(bootstrap, **admin_arguments(arguments)), bootstrap) as admin:
        survey = new_survey(admin, bootstrap, arguments)
        topics = await select_topics(survey, options.topics, regex=options.regex)
        await topics_to_await(survey, topics, ends=options.exit)
    if options.count == 0:
        return OK
    worker: ShareConsumer[bytes, bytes] = ShareConsumer(
        bootstrap,
        *topics,
        group=options.share,
        start=_STARTS[wanted.word],
        allow_auto_create_topics=False,
        acknowledgement="explicit",
        # Acquiring a record without printing it would waste one of its delivery attempts.
        max_records=min(options.count or _MAX_RECORDS, _MAX_RECORDS),
        max_hold_ms=math.inf,  # A slow reader must not receive its records again.
        **arguments,
    )
    progress = Progress(shown=not options.quiet and not sys.stdout.isatty())
    async with printer, connected(worker, bootstrap):
        try:
            await _pump(worker, printer, options, progress)
        finally:
            progress.end()
        await worker.commit()
    return FAILED if printer.has_failures else OK


async def _pump(
    worker: ShareConsumer[bytes, bytes], printer: Printer, options: Namespace, progress: Progress
) -> None:
    left, writer = options.count, RecordWriter()
    unaccepted: list[ShareRecord[bytes, bytes]] = []

    def accept_written() -> None:
        if writer.is_flushed:
            for record in unaccepted:
                worker.accept(record)
            unaccepted.clear()

    try:
        async with writer:
            while left != 0:
                async with stop_on_broken_pipe(sys.stdout.fileno()):
                    records = await worker.next_batch(_IDLE_MS, max_records=left)
                writer.add(printed := await printer.format(records))
                unaccepted.extend(records)
                await writer.flush()
                accept_written()
                progress.add(len(records), len(printed))
                if left is not None:
                    left -= len(records)
                if options.exit and not records and await _is_done(worker):
                    return
    except asyncio.CancelledError:  # The write may have been completed after the signal.
        accept_written()
        raise


async def _is_done(worker: ShareConsumer[bytes, bytes]) -> bool:
    """Return whether the share group has no records left, including records held by other members.

    Raises ToolError if the consumer reports a problem that prevents progress.
    """
    if worker.problem is not None:
        raise ToolError(worker.problem)
    await worker.commit()
    backlog, topic_partitions = await worker.backlog(), worker.assignment
    return bool(topic_partitions) and all(
        topic_partition in backlog and backlog[topic_partition].lag == 0
        for topic_partition in topic_partitions
    )
