"""Probes for listeners, directories and quorum membership. They need real processes.

`$name` in a value is replaced separately for each node. See `ProcessNode.expand`.
"""

from harness.protocol.peer import Topic, fetch_request

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.metadata import MetadataRequest
from minikafka.protocol.messages.produce import ProduceRequest
from minikafka.protocol.messages.vote import VoteRequest
from minikafka_client import NewTopic
from setting_effects.cluster import METADATA_LOG
from setting_effects.connections import twenty_connections_are_served
from setting_effects.nodes import UNSET
from setting_effects.probe import probe


async def served_apis(cluster, port):
    return {api.api_key for api in (await cluster.ask(ApiVersionsRequest(), 0, port=port)).api_keys}


async def until_quorum_is(cluster, voters, observers):
    async def has_these_members():
        quorum = await cluster.quorum()
        found = quorum.current_voters, quorum.observers
        return [{each.replica_id for each in group} for group in found] == [voters, observers]

    await cluster.until(has_these_members)


@probe(
    {
        "node.id": "$id",
        "process.roles": "$roles",
        "controller.quorum.voters": "1@$first_controller",
        "controller.listener.names": "CONTROLLER",
    },
    nodes=2,
)
async def static_quorum(cluster):
    await until_quorum_is(cluster, voters={1}, observers={2})
    listed = {broker.node_id: broker.port for broker in await cluster.listed_brokers()}
    assert listed == {node_id: node.port for node_id, node in cluster.nodes.items()}
    node, vote, produce = cluster.nodes[1], VoteRequest.api_key, ProduceRequest.api_key
    assert await served_apis(cluster, node.controller_port) & {vote, produce} == {vote}
    assert await served_apis(cluster, node.port) & {vote, produce} == {produce}


@probe(
    {
        "controller.quorum.bootstrap.servers": "$first_controller",
        "controller.quorum.auto.join.enable": "true",
    },
    nodes=2,
    given={"controller.quorum.voters": UNSET, "controller.quorum.fetch.timeout.ms": 6000},
)
async def dynamic_quorum(cluster):
    await until_quorum_is(cluster, voters={1, 2}, observers=set())


@probe(
    {
        "listeners": "$listeners,EXTRA://127.0.0.1:$extra_port",
        "listener.security.protocol.map": (
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:PLAINTEXT"
        ),
    }
)
async def extra_listener(cluster):
    assert ProduceRequest.api_key in await served_apis(cluster, cluster.nodes[1].extra_port)


@probe(
    {
        "advertised.listeners": "PLAINTEXT://127.0.0.1:$port,EXTRA://localhost:$extra_port",
        "inter.broker.listener.name": "EXTRA",
    },
    nodes=2,
    given=extra_listener.settings,
)
async def inter_broker_listener(cluster):
    leader, follower = cluster.nodes.values()
    metadata = await cluster.ask(MetadataRequest(topics=[]), 9, port=leader.extra_port)
    advertised = {(broker.host, broker.port) for broker in metadata.brokers}
    assert advertised == {("localhost", leader.extra_port), ("localhost", follower.extra_port)}
    await cluster.create_topic(replicas=(1, 2))
    await cluster.until(lambda: follower.connections_to(leader.extra_port), 5)
    assert not follower.connections_to(leader.port)


def fetchers(count, other_connections):
    @probe({"num.replica.fetchers": count}, nodes=2)
    async def each_fetcher_has_a_connection(cluster):
        leader, follower = cluster.nodes.values()
        await cluster.create_topic(replicas=(1, 2), partitions=count)
        ports = leader.port, leader.extra_port
        await cluster.until(lambda: follower.connections_to(*ports) >= count, 5)
        assert follower.connections_to(*ports) <= count + other_connections

    return each_fetcher_has_a_connection


fetchers_of_a_broker = fetchers(2, other_connections=0)
# A minikafka controller keeps a connection to each broker.
# See docs/design/quorum.md#dead-broker-detection.
fetchers_of_a_combined_node = fetchers(4, other_connections=1)


@probe({"max.connections.per.ip.overrides": "127.0.0.1:20"})
async def connections_of_one_address(cluster):
    await twenty_connections_are_served(cluster, held_by_others=9)


@probe(
    {"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"},
    nodes=2,
    given={"broker.rack": "rack-$id"},
)
async def consumers_are_sent_to_their_rack(cluster):
    await cluster.create_topic(replicas=(1, 2))
    assert await cluster.produce(acks=-1) == ErrorCode.NONE
    for rack, preferred in (("rack-1", -1), ("rack-2", 2)):
        request = fetch_request(Topic(None, cluster.name).fetch_topic({0: 0}), rack_id=rack)
        (topic,) = (await cluster.ask(request, 12)).responses
        assert topic.partitions[0].preferred_read_replica == preferred


def directories_with(cluster, pattern):
    return {path.parent.name for path in cluster.nodes[1].home.glob(f"*/{pattern}")}


@probe({"log.dirs": "$home/data,$home/second", "metadata.log.dir": "$home/metadata"})
async def directories(cluster):
    await cluster.create_topic(partitions=4)
    assert directories_with(cluster, f"{cluster.name}-*") == {"data", "second"}
    assert directories_with(cluster, METADATA_LOG) == {"metadata"}


@probe({"broker.id": "$id", "log.dir": "$home/data"}, given={"node.id": UNSET, "log.dirs": UNSET})
async def older_synonyms(cluster):
    assert [broker.node_id for broker in await cluster.listed_brokers()] == [1]
    await cluster.create_topic()
    assert directories_with(cluster, f"{cluster.name}-0") == {"data"}


@probe(
    {"config.providers": "file"},
    given={
        "config.providers.file.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
        "num.partitions": "${file:$home/server.properties:provided}",
        "provided": 3,
    },
)
async def values_from_a_provider(cluster):
    assert (await cluster.admin.create_topic(NewTopic(cluster.name))).partitions == 3
