"""Disks that behave as under Windows, and a client that keeps old segments open.

Windows refuses to rename or delete an open file, and Apache Kafka then takes the log directory
offline. minikafka's disk layer must handle every such refusal
(docs/design/platforms.md#open-files).

No refusal may reach the log, the quorum or a client, and every deleted file must disappear.
"""

import asyncio
import logging
from contextlib import closing, suppress
from typing import Final

from minikafka.channel.channel import Channel
from minikafka.channel.connector import NODE_SOFTWARE, connect
from minikafka.channel.errors import ChannelError
from minikafka.protocol.messages import fetch
from minikafka.records.batch import has_valid_crc, walk
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, watch_log_messages
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.combined.world import INTACT, World
from minikafka.sim.node import PORT, BrokerNode
from minikafka.sim.runner import Part, Patches
from minikafka_client import NewTopic
from minikafka_client.errors import ClientError

NO_REFUSAL: Final = "Windows' file rules never hinder a broker"
BRANCHES: Final = (
    "disk refused to rename or delete an open file",
    "slow read completed",
    "topic deleted",
)
_RESERVED: Final = "con.events"
"""A topic whose directories Windows refuses, because `con` is the name of a device."""
_TIMEOUT_S: Final = 4.0


class WindowsRules(Part):
    """Checks that no refusal reaches a broker, and that deleted files disappear in the end."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._nodes = world.cluster.nodes.values()
        for node in self._nodes:
            node.disk.follow_windows_rules()

    def patches(self) -> Patches:
        return [watch_log_messages(self._check_message)]

    async def finish(self) -> None:
        # Idle consumers renew their offsets, so compaction keeps deleting files of the same names.
        deleted = self._deleted_files()

        def describe_leftovers() -> str:
            paths = sorted(path for _, _, path in deleted & self._deleted_files())
            return f"these deleted files remain: {paths[:3]}" if paths else ""

        await self._world.cluster.until(RECOVERY_TIMEOUT_S, describe_leftovers)
        if any(node.disk.refusals for node in self._nodes):
            self._world.findings.reach("disk refused to rename or delete an open file")

    def _check_message(self, record: logging.LogRecord) -> None:
        causes = [*(record.args or ()), *(record.exc_info or ())]
        if any(isinstance(cause, PermissionError) for cause in causes):
            self._world.findings.violate(NO_REFUSAL, record.getMessage())

    def _deleted_files(self) -> set[tuple[int, int, str]]:
        """Return the node's index, the inode number and the path of each deleted file."""
        # A broker keeps a stray directory unchanged for the operator.
        return {
            (index, node.disk.names.file(path).number, path)
            for index, node in enumerate(self._nodes)
            for directory in node.log_dirs
            for path in node.copy_files(directory)
            if "-stray/" not in path and (path.endswith(".deleted") or "-delete/" in path)
        }


async def use_reserved_name(world: World, random: Random) -> None:
    """Create a topic that the disks cannot store, and delete it again."""
    # A creation that has timed out can still take effect, so it is repeated until it has.
    while _RESERVED not in world.image.topics:
        with suppress(ClientError):
            async with world.admin() as admin:
                await admin.create_topic(NewTopic(_RESERVED, 1))
        await world.pause(random)
    while _RESERVED in world.image.topics:
        with suppress(ClientError):
            async with world.admin() as admin:
                await admin.delete_topic(_RESERVED)
        await world.pause(random)


class _SlowChannel(Channel):
    def stop_reading_for(self, duration_s: float) -> None:
        self._transport.pause_reading()
        asyncio.get_running_loop().call_later(duration_s, self._transport.resume_reading)


async def slow_reader(world: World, name: str, random: Random) -> None:
    """Fetch the oldest records of a broker's partitions, and wait before reading the response.

    The broker must then keep segments open just when retention and compaction want to remove them.
    """
    while not world.is_calm:
        node = world.cluster.nodes[pick(random, world.brokers)]
        with suppress(ChannelError):
            _check_batches(world, await _fetch_slowly(node, name, 2 * random()))
        await world.pause(random)


async def _fetch_slowly(node: BrokerNode, name: str, delay_s: float) -> fetch.FetchResponse:
    channel, topics = _SlowChannel(address := (node.machine.address, PORT), name), []
    await connect(lambda: channel, address, _TIMEOUT_S, NODE_SOFTWARE, None)
    for replica in partitions_of(node.broker) if node.broker is not None else ():
        wanted = fetch.FetchPartition(
            partition=replica.index,
            fetch_offset=replica.log.log_start_offset,
            partition_max_bytes=1 << 20,
        )
        topics.append(fetch.FetchTopic(topic=replica.topic, partitions=[wanted]))
    with closing(channel):
        channel.stop_reading_for(delay_s)
        request = fetch.FetchRequest(topics=topics)
        return await channel.call_version(request, fetch.FetchResponse, 12, _TIMEOUT_S)


def _check_batches(world: World, response: fetch.FetchResponse) -> None:
    for topic in response.responses:
        for partition in topic.partitions:
            if isinstance(records := partition.records, bytes | memoryview):
                for at, header in walk(records):
                    is_intact = has_valid_crc(records[at : at + header.size_bytes])
                    message = f"a slow read got a corrupt batch of topic {topic.topic}"
                    world.findings.require(is_intact, INTACT, message)
                    world.findings.reach("slow read completed")
