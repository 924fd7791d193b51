"""Nodes whose `meta.properties` has backslashes in the cluster id.

A node with doubled backslashes has the id that minikafka 0.9.0 read from Kafka's line, so it stands
for that release. See docs/reference/compatibility.md#backslashes-in-a-cluster-id.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable

import pytest
from harness.waiting import eventually

from minikafka.channel.channel import Channel
from minikafka.protocol.apis import ApiKey
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.server.raft_runtime import peers
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.loop import simulation
from minikafka.sim.name_service import LookupFault
from minikafka.sim.node import LOG_DIR, BrokerNode
from minikafka.text.cluster_ids import BACKSLASH_ADVICE
from minikafka_client import Admin, NewTopic

pytestmark = pytest.mark.usefixtures("quiet")

PLAIN, ESCAPED, DOUBLED = "abc==", r"abc\=\=", r"abc\\=\\="


def play(topology: str, scenario: Callable[..., Awaitable[None]]) -> None:
    with simulation("escaped id") as loop:
        nodes = make_nodes(loop, TOPOLOGIES[topology], {}, dynamic_voters=False)
        loop.run_until_complete(scenario(*nodes))


async def restart(line: str, *nodes: BrokerNode, given: str | None = None) -> None:
    for node in nodes:
        node.crash(power=False)
        files, path = node.copy_files(), f"{LOG_DIR}/meta.properties"
        files[path] = re.sub(rb"(?<=cluster.id=).*", lambda _: line.encode(), files[path])
        node.replace_files(files)
        node.cluster_id = given
    for node in nodes:
        node.start()
    await asyncio.sleep(12)


async def served_id(node: BrokerNode) -> str:
    await eventually(lambda: node.is_serving)
    async with Admin(node.address) as admin:
        return (await admin.describe_cluster()).cluster_id


def reason(node: BrokerNode) -> str:
    assert node.down.is_set()
    return node.refusals[-1] if node.refusals else str(node.failure)


@pytest.mark.parametrize(
    ("line", "cluster_id"),
    [
        (ESCAPED, PLAIN),
        (DOUBLED, ESCAPED),
        (" abc== \t", PLAIN),
        (r"corp\users", r"corp\users"),  # The parser refuses these two.
        ("a\x01b ", "a\x01b"),
        ("zürich:1", "zürich:1"),
    ],
)
def test_id_is_read_and_written(line: str, cluster_id: str) -> None:
    meta = MetaProperties.decode(f"version=1 \r\nnode.id=1\r\ncluster.id={line}\r\n".encode())
    assert meta.cluster_id == MetaProperties.decode(meta.encode()).cluster_id == cluster_id
    assert meta.encode().decode().endswith("=" + cluster_id.replace("\\", "\\\\") + "\n")


def test_option_accepts_the_id_and_its_spelling_in_the_file() -> None:
    async def scenario(node: BrokerNode) -> None:
        for line, cluster_id in (ESCAPED, PLAIN), (DOUBLED, ESCAPED):
            for given in line, cluster_id:
                await restart(line, node, given=given)
                assert await served_id(node) == cluster_id
        await restart(DOUBLED, node, given=PLAIN)
        assert reason(node).endswith(BACKSLASH_ADVICE)

    play("1", scenario)


@pytest.mark.parametrize("peers_report_their_id", [True, False])
def test_both_remedies_keep_the_topics(
    peers_report_their_id: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def denied(*_: object) -> None:
        return None

    if not peers_report_their_id:
        monkeypatch.setattr(peers, "cluster_id_of", denied)

    async def scenario(*nodes: BrokerNode) -> None:
        node = nodes[0]
        await restart(DOUBLED, *nodes)
        async with Admin(node.address) as admin:
            await admin.create_topic(NewTopic("orders", 1, 3))
        await restart(ESCAPED, node)
        assert reason(node).endswith(BACKSLASH_ADVICE)
        assert (ESCAPED in reason(node)) == peers_report_their_id
        assert not any(path.endswith("metadata-conflict") for path in node.copy_files())
        await restart(DOUBLED, node)
        assert await served_id(node) == ESCAPED
        await restart(ESCAPED, *nodes)
        assert await served_id(node) == PLAIN
        assert "orders" in node.broker.quorum.image.topics

    play("3", scenario)


def test_another_cluster_is_not_blamed_on_backslashes() -> None:
    async def scenario(controller: BrokerNode, broker: BrokerNode, *_: BrokerNode) -> None:
        await restart("other", controller)
        await restart(ESCAPED, broker)
        assert reason(broker).endswith("of its quorum does not.")

    play("1+3", scenario)


def test_refusal_does_not_wait_for_a_hanging_lookup(monkeypatch: pytest.MonkeyPatch) -> None:
    ask = peers.ask_cluster_id

    async def scenario(controller: BrokerNode, broker: BrokerNode, *_: BrokerNode) -> None:
        async def ask_while_names_hang(*arguments):
            with broker.loop.name_service.suffering(LookupFault([controller.host], delay_s=60)):
                return await ask(*arguments)

        monkeypatch.setattr(peers, "ask_cluster_id", ask_while_names_hang)
        await restart("other", controller)
        await restart("own", broker)
        assert reason(broker).endswith("of its quorum does not.")

    play("1+3", scenario)


def test_foreign_voter_with_an_old_api_stops_no_healthy_node(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    version_of, asked = Channel.version_of, []

    def with_old_api(channel: Channel, api_key: int, at_most: int | None = None) -> int:
        if api_key == ApiKey.DESCRIBE_CLUSTER:
            asked.append(channel.address)
            at_most = 0
        return version_of(channel, api_key, at_most)

    async def scenario(foreign: BrokerNode, *healthy: BrokerNode) -> None:
        await restart("other", foreign)
        monkeypatch.setattr(Channel, "version_of", with_old_api)
        await restart("own", *healthy)
        assert any(foreign.host in address for address in asked)
        assert all(node.is_serving for node in healthy)

    play("3", scenario)
    assert "UnsupportedVersion" not in caplog.text
