"""Compares everything that the tools can change in a cluster before and after an action."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from urllib.request import urlopen

from harness.waiting import wait_until
from minikafka.testing import BlockingAdmin
from minikafka_client import EARLIEST, LATEST, ClientError, ResourceType, TopicPartition


class ClusterState:
    """Reads the state as a flat dictionary, with keys such as `offset:GROUP:TOPIC-0`."""

    def __init__(self, admin: BlockingAdmin, registry_url: str | None = None) -> None:
        self.admin = admin
        self._registry_url = registry_url

    def read(self) -> dict[str, object]:
        parts = self._topics, self._groups, self._access, self._nodes, self._schemas
        return {key: value for part in parts for key, value in part()}

    @contextmanager
    def changing(self, keys: str, before: dict[str, object] | None = None) -> Iterator[None]:
        """Assert that the block changes exactly `keys`, which are separated by spaces."""
        before = before or self.read()
        yield

        def changed() -> set[str]:
            after = self.read()
            return {key for key in before | after if before.get(key) != after.get(key)}

        # Brokers apply a change slightly after the controller has confirmed it.
        wait_until(changed, set(keys.split()).__eq__, what=keys, tolerate=ClientError)

    def _topics(self) -> Iterator[tuple[str, object]]:
        logs = []
        for name, topic in self.admin.describe_topics(None).items():
            if isinstance(topic, ClientError):
                raise topic
            yield f"topic:{name}", [(p.leader, p.replicas) for p in topic.partitions.values()]
            yield f"config:{name}", self._configs(ResourceType.TOPIC, name)
            logs += [TopicPartition(name, number) for number in topic.partitions]
        # The ends of the protected topics move with each commit or schema.
        ordinary = [each for each in logs if not each.topic.startswith("_")]
        for kind, mark, partitions in (("start", EARLIEST, logs), ("end", LATEST, ordinary)):
            for each, found in self.admin.list_offsets(dict.fromkeys(partitions, mark)).items():
                yield f"{kind}:{each.topic}-{each.partition}", found.offset or None

    def _configs(self, kind: ResourceType, name: str) -> object:
        found = self.admin.describe_configs(kind, name).values()
        source = f"DYNAMIC_{kind.name if name else 'DEFAULT_BROKER'}_CONFIG"
        return {each.name: each.value for each in found if each.source.name == source} or None

    def _groups(self) -> Iterator[tuple[str, object]]:
        for name, protocol, state, _ in self.admin.list_groups():
            yield f"group:{name}", state
            if protocol == "share":
                queues = self.admin.list_share_group_offsets(name)
                offsets = {each: queue.start_offset for each, queue in queues.items()}
            else:
                offsets = {**self.admin.list_group_offsets(name)}
            for (topic, number), offset in offsets.items():
                yield f"offset:{name}:{topic}-{number}", offset

    def _access(self) -> Iterator[tuple[str, object]]:
        for acl in self.admin.describe_acls():
            yield f"acl:{acl.resource_name}:{acl.principal.removeprefix('User:')}", acl
        for user, mechanisms in self.admin.describe_scram_credentials().items():
            for mechanism, iterations in mechanisms.items():
                yield f"user:{user}:{mechanism[-3:]}", iterations
        for entity, quotas in self.admin.describe_client_quotas():
            yield f"quota:{':'.join(map(str, entity.values()))}", quotas

    def _nodes(self) -> Iterator[tuple[str, object]]:
        cluster = self.admin.describe_cluster(include_fenced=True)
        yield "config:brokers", self._configs(ResourceType.BROKER, "")
        for node in cluster.nodes:
            yield f"broker:{node.node_id}", node
        for voter in self.admin.describe_quorum().voters:
            yield f"voter:{voter.replica_id}", voter.directory_id
        for name, levels in self.admin.describe_features().items():
            yield f"feature:{name}", levels.finalized

    def _schemas(self) -> Iterator[tuple[str, object]]:
        if self._registry_url is None:
            return
        for state, query in (("deleted", "?deleted=true"), ("live", "")):
            for each in self._get(f"schemas{query}"):
                yield f"schema:{each['subject']}:{each['version']}", state
        yield "compatibility", (default := self._get("config"))
        for subject in self._get("subjects"):
            if (level := self._get(f"config/{subject}?defaultToGlobal=true")) != default:
                yield f"compatibility:{subject}", level

    def _get(self, path: str) -> Any:
        with urlopen(f"{self._registry_url}/{path}") as response:
            return json.load(response)
