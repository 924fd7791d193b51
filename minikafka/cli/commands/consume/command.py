"""Implements `minikafka consume`, which writes records to stdout.

The command commits offsets only with `--group` or `-o stored`, and only after the preceding records
have been flushed to stdout. Records that could not be written are delivered again to the
partition's next consumer.
"""

from __future__ import annotations

import asyncio
import sys
from argparse import Namespace
from contextlib import suppress
from typing import Any, Final

from minikafka.cli.commands.consume.commits import Commits
from minikafka.cli.commands.consume.last_records import has_stalled, last_records_start
from minikafka.cli.commands.consume.missing_topics import topics_to_await
from minikafka.cli.commands.consume.offsets import (
    END,
    STORED,
    Range,
    parse_range,
    starts,
    stops,
)
from minikafka.cli.commands.consume.printing import Printer
from minikafka.cli.commands.consume.share_group import consume_share_group
from minikafka.cli.connecting.administration import gap_lines, new_survey
from minikafka.cli.connecting.client_configs import (
    CONSUMER,
    REGISTRY,
    admin_arguments,
    configured_arguments,
    pop_registry_arguments,
)
from minikafka.cli.connecting.running import connected, run_async
from minikafka.cli.connecting.selection import select_topics, unknown_topics
from minikafka.cli.exits import FAILED, OK, IncompleteError, ToolError, UsageError
from minikafka.cli.terminal.broken_pipe import stop_on_broken_pipe
from minikafka.cli.terminal.output import print_message
from minikafka.cli.terminal.progress import Progress
from minikafka.operations import Survey, describe_topics
from minikafka.operations.group_kinds import find_group
from minikafka.operations.topics import log_ranges
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka_client import Admin, ClientError, Consumer, FetchedBatch, TopicPartition

_POLL_MS: Final = 200
"""The interval at which the command checks for the end of a partition while no records arrive. The
check is needed because the last offsets of a partition may belong to records that the consumer does
not return, such as transaction markers.
"""
_RETRY_S: Final = 1.0
"""How long the command retries an unavailable partition. The command does not read the other
partitions during this time.
"""


def run(options: Namespace) -> int:
    if options.count is not None and options.count < 0:
        raise UsageError("-c must not be negative")
    if any(topic.startswith(("http://", "https://")) for topic in options.topics):
        raise UsageError("-r means --regex; pass the URL of a registry with --schema-registry")
    if options.share is not None:
        return run_async(consume_share_group(options))
    return run_async(_Consumption(options).run())


class _Consumption:
    """The state of one run of `minikafka consume`.

    `_stops` holds the offset at which to stop reading each partition, if there is one. `_missing`
    holds the partitions whose leaders do not respond, and `_awaited` holds the topics that do not
    exist yet. Neither keeps the command from reading the available partitions.
    """

    def __init__(self, options: Namespace) -> None:
        self._options = options
        self._arguments = configured_arguments(options, {**CONSUMER, **REGISTRY})
        self._bootstrap = self._arguments.pop("bootstrap", options.bootstrap_server)
        self._range = parse_range(options.offsets)
        self._ends = options.exit or self._range.until_ms is not None
        self._left: int | None = options.count
        self._printer = Printer(options, pop_registry_arguments(self._arguments))
        self._stops: dict[TopicPartition, int] = {}
        self._awaited: list[str] = []
        self._missing: set[TopicPartition] = set()
        self._assigned_once = False
        if options.isolation is not None:
            self._arguments["isolation_level"] = options.isolation
        self._reads_committed = self._arguments.get("isolation_level") == "read_committed"
        self._group = options.group
        if self._group is not None:
            self._arguments["group"] = self._group
        else:
            # A service's properties file must not make the command act as that service.
            self._arguments.pop("group_instance_id", None)
            if self._range.word != STORED:
                self._arguments.pop("group", None)
        _check(options, self._range, self._arguments.get("group"))

    async def run(self) -> int:
        """Write records to stdout until the number given with `--count` is reached, or until the
        end that `--exit` or `-o e@TIME` selects. Without these options, run until interrupted.

        Return the exit status, which is 1 if records may be missing because a partition was
        unavailable, or if a record could not be decoded.
        """
        if self._left == 0:
            return OK
        bootstrap = self._bootstrap
        admin = Admin(bootstrap, **admin_arguments(self._arguments))
        async with self._printer, connected(admin, bootstrap):
            self._survey = new_survey(admin, bootstrap, self._arguments)
            topics = await select_topics(
                self._survey, self._options.topics, regex=self._options.regex
            )
            self._awaited = await topics_to_await(self._survey, topics, ends=self._ends)
            if self._ends and "group" in self._arguments:
                await self._require_coordinator()
            await self._consume(topics)
        is_incomplete = self._missing and self._left != 0
        return FAILED if is_incomplete or self._printer.has_failures else OK

    async def _consume(self, topics: list[str]) -> None:
        arguments, bootstrap = self._arguments, self._bootstrap
        commits = arguments.pop("auto_commit", True)
        interval_ms = arguments.pop("auto_commit_ms", 5_000)
        reset = arguments.pop("reset", None)
        if reset == "error":
            arguments["on_out_of_range"] = "error"
        self._start = _start(reset, self._range)
        progress = Progress(shown=not self._options.quiet and not sys.stdout.isatty())
        self._consumer = consumer = Consumer(
            bootstrap,
            *(topics if self._group is not None else ()),
            start=self._start,
            auto_commit_ms=None,
            allow_auto_create_topics=False,
            on_assigned=self._assigned,
            on_revoked=self._revoked,
            **arguments,
        )
        self._commits = Commits(consumer, is_enabled=commits and "group" in arguments)
        async with connected(consumer, bootstrap):
            if self._group is None:
                there = [topic for topic in topics if topic not in self._awaited]
                await self._assign(await self._selected_partitions(there))
            try:
                async with stop_on_broken_pipe(sys.stdout.fileno()):
                    await self._pump(progress, interval_ms / 1000)
            except (asyncio.CancelledError, ToolError):
                await self._flush()
                if self._group is None:  # A member commits when it leaves its group.
                    await self._commits.commit()
                raise
            finally:
                progress.end()
            await self._commits.commit()

    async def _require_coordinator(self) -> None:
        """Raise IncompleteError if the consumer group cannot be looked up while a partition of
        `__consumer_offsets` has no leader.
        """
        survey, group = self._survey.for_optional_data(), self._arguments["group"]
        topics = await describe_topics(self._survey, [CONSUMER_OFFSETS_TOPIC], if_exists=True)
        if any(each.leader < 0 for topic in topics.values() for each in topic.partitions.values()):
            await survey.try_request(
                f"group {group}", lambda ms: find_group(survey.admin, group, ms)
            )
        if survey.gaps:
            raise IncompleteError(gap_lines(survey.gaps))

    # --- manual assignment

    async def _selected_partitions(self, topics: list[str]) -> list[TopicPartition]:
        """Return the partitions to read. Raises BrokerError if a topic does not exist."""
        topic_partitions = []
        for topic in topics:
            there = await self._consumer.partitions(topic)
            for partition in self._options.partitions or there:
                if partition not in there:
                    raise UsageError(f"{topic} has no partition {partition}")
                topic_partitions.append(TopicPartition(topic, partition))
        return topic_partitions

    async def _assign(self, topic_partitions: list[TopicPartition]) -> None:
        survey, names = (
            self._survey.for_optional_data(),
            {topic_partition.topic for topic_partition in topic_partitions},
        )

        async def are_known() -> bool:
            return len(await describe_topics(survey, names, if_exists=True)) == len(names)

        await survey.until(are_known)  # A new topic may not be known to every broker yet.
        self._missing.update(topic_partitions)
        await self._start_reading(topic_partitions, survey)
        _print_gaps(survey)
        self._assigned_once = True

    async def _assign_new_topics(self) -> None:
        """Start reading, from offset 0, the requested topics that have just been created."""
        unknown = await unknown_topics(self._survey, self._awaited)
        new = await self._selected_partitions([t for t in self._awaited if t not in unknown])
        self._awaited = unknown
        self._consumer.assign([*self._consumer.assignment, *new])
        for topic_partition in new:
            self._consumer.seek(topic_partition, 0)
        await self._commits.resume(new, dict.fromkeys(new, range(0)))

    async def _start_reading(self, topic_partitions: list[TopicPartition], survey: Survey) -> None:
        """Assign the given partitions to the consumer and start reading them. A partition is
        skipped if its leader does not report the partition's offsets.
        """
        consumer, wanted = self._consumer, self._range
        logs = await log_ranges(survey, topic_partitions, read_committed=self._reads_committed)
        if wanted.offset is not None and wanted.offset < 0 and logs:
            async with connected(self._new_tail_reader(), self._bootstrap) as tail_reader:
                found = await last_records_start(survey, tail_reader, logs, -wanted.offset)
        else:
            found = await starts(survey, consumer, logs, wanted, self._start)
        if self._ends:
            self._stops = await stops(survey, logs, wanted)
            found = {
                topic_partition: offset
                for topic_partition, offset in found.items()
                if topic_partition in self._stops
            }
        consumer.assign([*consumer.assignment, *found])
        for topic_partition, offset in found.items():
            consumer.seek(topic_partition, offset)
        await self._commits.resume(list(found), logs)
        self._missing.difference_update(found)

    def _new_tail_reader(self) -> Consumer:
        """Create a second consumer, which is used to find the last N records of each partition. It
        has the same isolation level as the main consumer and a very short fetch wait time.
        """
        return Consumer(
            self._bootstrap,
            start="earliest",
            isolation_level="read_committed" if self._reads_committed else "read_uncommitted",
            fetch_max_wait_ms=10,
            **admin_arguments(self._arguments),
        )

    def _skip_partitions(self, topic_partitions: list[TopicPartition], survey: Survey) -> None:
        if topic_partitions:
            self._consumer.pause(*topic_partitions)
            self._missing.update(topic_partitions)
            _print_gaps(survey)

    # --- group assignment

    async def _assigned(self, topic_partitions: list[TopicPartition]) -> None:
        survey = self._survey.for_optional_data()
        logs = await log_ranges(survey, topic_partitions, read_committed=self._reads_committed)
        await self._commits.resume(topic_partitions, logs)
        if self._ends:
            self._missing.difference_update(topic_partitions)
            self._stops |= await stops(survey, logs, self._range)
            self._skip_partitions(
                [
                    topic_partition
                    for topic_partition in topic_partitions
                    if topic_partition not in self._stops
                ],
                survey,
            )
        self._assigned_once = self._assigned_once or bool(topic_partitions)

    async def _revoked(self, topic_partitions: list[TopicPartition]) -> None:
        await self._commits.commit()
        self._commits.forget(topic_partitions)
        for topic_partition in topic_partitions:
            self._stops.pop(topic_partition, None)

    # --- records

    async def _pump(self, progress: Progress, commit_every_s: float) -> None:
        loop = asyncio.get_running_loop()
        commit_at, look_at = loop.time() + commit_every_s, 0.0
        while self._left != 0:
            batch = await self._consumer.next_batch(0)
            if batch is None:
                await self._flush()
                if await self._is_at_end():
                    break
                batch = await self._consumer.next_batch(_POLL_MS)
            if batch is not None:
                shown = await self._write(batch)
                progress.add(shown, batch.size_bytes)
                if self._left is not None:
                    self._left -= shown
            if self._awaited and self._group is None and loop.time() >= look_at:
                await self._assign_new_topics()
                look_at = loop.time() + _RETRY_S
            if loop.time() >= commit_at:
                await self._flush()
                await self._commits.commit()
                if self._missing and not self._ends:
                    await self._start_reading(
                        sorted(self._missing), Survey(self._survey.admin, _RETRY_S)
                    )
                commit_at = loop.time() + commit_every_s
        await self._flush()
        # An error beyond the last requested record must not prevent the commit of the others.
        with suppress(ClientError):
            await self._pass_last_markers()

    async def _pass_last_markers(self) -> None:
        """Make the next commit skip any transaction markers that follow the last printed record."""
        consumer = self._consumer
        while self._commits.is_enabled and (batch := await consumer.next_batch(0)) is not None:
            if (first := next(batch.records(), None)) is not None:
                self._hold(TopicPartition(batch.topic, batch.partition), first.offset)
        await self._commits.mark_flushed()

    def _hold(self, topic_partition: TopicPartition, offset: int) -> None:
        """Pause a partition, and commit nothing past the unprinted record at `offset`."""
        self._consumer.seek(topic_partition, offset)
        self._consumer.pause(topic_partition)

    async def _is_at_end(self) -> bool:
        """Return whether `minikafka consume` was asked to stop at an end position and has reached
        it in every assigned partition.

        Partitions whose fetches have been failing for too long are reported and no longer waited
        for.
        """
        if not self._ends or not self._assigned_once:
            return False
        consumer = self._consumer
        for topic_partition in consumer.assignment:
            if topic_partition in self._missing:
                continue
            stop = self._stops.get(topic_partition)
            if stop is None:
                return False
            if await consumer.position(topic_partition) < stop:
                if not await has_stalled(
                    survey := self._survey.for_optional_data(), consumer, topic_partition
                ):
                    return False
                self._skip_partitions([topic_partition], survey)
        return True

    async def _write(self, batch: FetchedBatch) -> int:
        """Write the records of a fetched batch to stdout, up to the partition's end position and
        the `--count` limit. Return how many records were written.
        """
        topic_partition = TopicPartition(batch.topic, batch.partition)
        stop = self._stops.get(topic_partition)
        whole = (stop is None or batch.next_offset <= stop) and (
            self._left is None or len(batch) <= self._left
        )
        if whole and (delimiter := self._printer.plain_delimiter) is not None:
            values = batch.values()
            sys.stdout.buffer.write(b"".join([(each or b"") + delimiter for each in values]))
            self._commits.mark_printed(topic_partition)
            return len(values)
        return await self._write_some(batch, topic_partition, stop)

    async def _write_some(
        self, batch: FetchedBatch, topic_partition: TopicPartition, stop: int | None
    ) -> int:
        records = list(batch)
        wanted = [each for each in records if stop is None or each.offset < stop][: self._left]
        try:
            printed = await self._printer.format(wanted)
        except BaseException:
            if records and topic_partition in self._consumer.assignment:
                self._hold(topic_partition, records[0].offset)
            raise
        if topic_partition not in self._consumer.assignment:
            return 0  # The partition went to another member while a schema was being fetched.
        sys.stdout.buffer.write(printed)
        if wanted:
            self._commits.mark_printed(topic_partition)
        if len(wanted) < len(records):
            self._hold(topic_partition, records[len(wanted)].offset)
        return len(wanted)

    async def _flush(self) -> None:
        sys.stdout.buffer.flush()
        await self._commits.mark_flushed()


def _print_gaps(survey: Survey) -> None:
    for line in gap_lines(survey.gaps):
        print_message(f"minikafka consume: {line}")


def _check(options: Namespace, wanted: Range, group: str | None) -> None:
    if options.group is not None and options.partitions:
        raise UsageError("-p cannot be combined with -G, because the group assigns the partitions")
    if options.group is not None and (wanted.offset is not None or wanted.from_ms is not None):
        raise UsageError(
            "with -G, -o must be beginning or end, and applies only to partitions without a "
            "committed offset"
        )
    if wanted.word == STORED and group is None:
        raise UsageError("-o stored requires -X group.id=GROUP")


def _start(reset: str | None, wanted: Range) -> Any:
    """Return "earliest" or "latest" as the start position for partitions without a known offset."""
    if wanted.word in (None, STORED):
        return reset if reset in ("earliest", "latest") else "latest"
    return "latest" if wanted.word == END else "earliest"
