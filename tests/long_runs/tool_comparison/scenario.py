"""Takes a cluster through the scenario, and collects the output of Kafka's tools at each phase."""

import json
import shlex
from pathlib import Path
from typing import NamedTuple

from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.third_party import apache
from harness.third_party.clients import ConfluentKafka, Keyed
from harness.third_party.java_programs import ToolHost

from long_runs.tool_comparison import commands
from long_runs.tool_comparison.plain import plain
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
)
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)

_GROUP, _BARRIER, _KEY, _LEAST = 32, "barrier", "consumer.session.timeout.ms", 46_000
_RECORDS = [Keyed(b"key-%d" % number, b"value") for number in range(30)]


class Answer(NamedTuple):
    """The normalized output of one command."""

    command: str
    tool: str
    lines: list[str]


class Scenario:
    """Runs the scenario on one cluster, and collects the output of each command in `answers`."""

    def __init__(self, cluster: RunningCluster, tools: ToolHost, directory: Path) -> None:
        self._cluster = cluster
        self._tools = tools
        self._directory = directory
        self.answers: list[Answer] = []
        for name, document in commands.DOCUMENTS.items():
            self._path(name).write_text(json.dumps(document))

    def run_scenario(self) -> None:
        """Run all phases of the scenario."""
        cluster = self._cluster
        cluster.create_topic("led", assignment=[[1, 2, 3], [2, 3, 1], [3, 1, 2]])
        cluster.create_topic("thin", assignment=[[1, 2]])
        lone = {"min.insync.replicas": "1", "retention.ms": "100000"}
        cluster.create_topic("alone", assignment=[[3]], configs=lone)
        for part in (commands.TOPICS, commands.CLUSTER, commands.FEATURES):
            self._ask(part)
        for part in (commands.BROKER_CONFIGS, commands.CONFIGS, commands.MOVING):
            self._ask(part)
        self._moved("thin", [2, 3])
        self._moved("alone", [1, 3])
        self._ask(commands.MOVED)
        self._lose_a_node()
        ConfluentKafka().produce(cluster.bootstrap, "led", _RECORDS)
        self._ask(commands.LOGS)
        self._commit("told")
        self._ask(commands.GROUPS)
        self._ask_each_broker()

    def _ask_each_broker(self) -> None:
        """Ask a partition's leader, its follower and a broker without a replica."""
        self._cluster.create_topic("pair", assignment=[[1, 2]])
        for node_id in (1, 2, 3):
            self._ask(commands.EACH_BROKER.format(id=node_id), node_id)

    def _lose_a_node(self) -> None:
        cluster = self._cluster
        lost = cluster[3]
        lost.kill()
        cluster.wait_in_sync("led", "compacted", count=2)
        self._ask(commands.ONE_LOST)
        lost.spawn()
        cluster.wait_unfenced()
        cluster.wait_in_sync("led", "compacted")
        cluster.wait_in_sync("thin", "alone", "ra", count=2)
        self._ask(commands.FOUND_AGAIN)

    def _moved(self, topic: str, replicas: list[int]) -> None:
        def there() -> bool:
            found = self._cluster.partition(topic)
            return found is not None and list(found.replica_nodes) == replicas

        self._cluster.until(f"{topic} at {replicas}", there)
        # A move that only adds replicas lists them at once, but ends when they are in sync.
        self._cluster.wait_in_sync(topic, count=len(replicas))
        self._wait_for_metadata_to_propagate()

    def _commit(self, group: str) -> None:
        """Commit offsets without joining the group, as a consumer with manual assignment does."""
        partitions = [
            OffsetCommitRequestPartition(partition_index=index, committed_offset=2)
            for index in range(3)
        ]
        topic = OffsetCommitRequestTopic(name="led", partitions=partitions)

        def committed() -> bool:
            request = OffsetCommitRequest(
                group_id=group, generation_id_or_member_epoch=-1, topics=[topic]
            )
            answer = self._cluster.ask(request, 8, among=[self._cluster.coordinator(group)])
            return all(each.error_code == ErrorCode.NONE for each in answer.topics[0].partitions)

        self._cluster.until("a commit", committed)

    # -- running commands

    def _ask(self, part: str, node_id: int = 1) -> None:
        for line in part.strip().splitlines():
            command, own_words, _ = line.partition("# own words")
            tool, *arguments = shlex.split(command)
            words = self._addressed(tool, arguments, node_id)
            status, printed = self._tools.run(apache.TOOLS[tool], *words)
            for name in commands.DOCUMENTS:
                printed = printed.replace(str(self._path(name)), f"@{name}")
            lines = plain(tool, printed, self._cluster, own_words=bool(own_words))
            shown = " ".join(command.split())
            self.answers.append(Answer(shown, tool, [*lines, f"exit code {status}"]))
            self._wait_for_metadata_to_propagate()

    def _wait_for_metadata_to_propagate(self) -> None:
        """Wait until every node has applied the changes of the last command.

        This writes a later change to the metadata log, and waits until every node shows that one.
        """
        number = str(_LEAST + len(self.answers))
        config = AlterableConfig(name=_KEY, config_operation=0, value=number)
        alter = AlterConfigsResource(resource_type=_GROUP, resource_name=_BARRIER, configs=[config])
        describe = DescribeConfigsResource(
            resource_type=_GROUP, resource_name=_BARRIER, configuration_keys=[_KEY]
        )

        def altered() -> bool:
            answer = self._cluster.ask(IncrementalAlterConfigsRequest(resources=[alter]), 1)
            return bool(answer.responses[0].error_code == ErrorCode.NONE)

        def known() -> bool:
            for node in self._cluster.living():
                request = DescribeConfigsRequest(resources=[describe])
                answer = self._cluster.ask(request, 4, among=[node])
                if [each.value for each in answer.results[0].configs] != [number]:
                    return False
            return True

        self._cluster.until("a change", altered)
        self._cluster.until("all nodes to apply the change", known)

    def _addressed(self, tool: str, arguments: list[str], node_id: int) -> list[str]:
        asked = self._cluster[node_id]
        where = {
            "@broker": ["--bootstrap-server", asked.bootstrap],
            "@controller": ["--bootstrap-controller", asked.controller_address],
            "@node": [str(asked.properties_file)],
        }
        if not {"@broker", "@controller"} & set(arguments):
            # kafka-cluster expects its options after the subcommand.
            arguments.insert(tool == "kafka-cluster", "@broker")
        words: list[str] = []
        for each in arguments:
            document = [str(self._path(each[1:]))] if each[1:] in commands.DOCUMENTS else [each]
            words += where.get(each, document if each.startswith("@") else [each])
        return words

    def _path(self, name: str) -> Path:
        return self._directory / f"{name}.json"


def run_scenario(software: Software, directory: Path, tools: ToolHost) -> list[Answer]:
    """Run the scenario on a new three-node cluster, in which retention does not run meanwhile.

    minikafka emulates Kafka, because the tools print the defaults of the settings.
    """
    directory.mkdir()
    settings = {"log.retention.check.interval.ms": "3600000"}
    if software is Software.MINIKAFKA:
        settings["minikafka.emulate.kafka"] = "true"
    with RunningCluster(directory, settings=settings, software=software, first_id=1) as cluster:
        scenario = Scenario(cluster, tools, directory)
        scenario.run_scenario()
        cluster.assert_alive()
    return scenario.answers
