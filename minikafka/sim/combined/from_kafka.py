"""Parts that give a cluster the traits of one that is moving from Kafka 3."""

from typing import Any

from minikafka.channel.channel import Channel
from minikafka.protocol.apis import ApiKey
from minikafka.server.log.formats.checkpoints import META_PROPERTIES
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.combined.world import World
from minikafka.sim.node import LOG_DIR
from minikafka.sim.runner import Part, Patches


class NoPreVotes(Part):
    """Limits Vote requests to version 1, so that every voter appears to lack pre-votes."""

    def patches(self) -> Patches:
        def version_of(
            original: Any, channel: Channel, key: int, at_most: int | None = None
        ) -> Any:
            return original(channel, key, 1 if key == ApiKey.VOTE else at_most)

        return [wrap(Channel, "version_of", version_of)]


class EscapedClusterId(Part):
    """Appends a backslash and `==` to the cluster id, which the files escape as Kafka does."""

    def __init__(self, world: World) -> None:
        for node in world.cluster.nodes.values():
            mount, old = node.disk.mount(), f"cluster.id={node.cluster_id}".encode()
            node.cluster_id = rf"{node.cluster_id}\=="
            for directory in sorted({LOG_DIR, *node.log_dirs}):
                if mount.exists(path := f"{directory}/{META_PROPERTIES}"):
                    escaped = mount.read_bytes(path).replace(old, old + rb"\\\=\=")
                    mount.replace_atomically_now(path, escaped)
