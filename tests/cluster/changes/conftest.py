"""A small cluster in which every object has a neighbor that a careless tool would change too."""

import json
from pathlib import Path

import pytest
from harness.tools.cluster_state import ClusterState
from harness.tools.commands import Commands, Done, captured
from harness.tools.console import ConsoleClient

from minikafka.cli.main import main as minikafka
from minikafka.console import ConsoleOptions, ConsoleThread
from minikafka.scripts.main import main as script
from minikafka.testing import Cluster, connect
from minikafka_client import Admin, Producer, TopicPartition

SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    "offsets.topic.num.partitions": 1,
}
FILES = {
    "ac.csv": "a,t,0,0\nc,t,0,2\n",
    "plain.csv": "t,0,2\n",
    "broken.csv": "a,t,0,0\nc,t,9,0\n",
    "password": "secret",
    **{f"{kind}.avsc": f'"{kind}"' for kind in ("int", "long", "double")},
}


class Tools(ClusterState):
    def __init__(self, cluster: Cluster, admin, folder: Path) -> None:
        super().__init__(admin, cluster.registry_url)
        self.cluster, self.folder, self.commands = cluster, folder, Commands(cluster.bootstrap)

    def run(self, line: str, code: int = 0, stdin: bytes = b"") -> Done:
        """Run a command, a script, or a console route with its JSON body. `@x` is a file."""
        words = [word.replace("@", f"{self.folder}/") for word in line.split()]
        if "/" in words[0]:
            with self.console() as running:
                answer = ConsoleClient(running.url).post(words[0], **json.loads("".join(words[1:])))
            return Done(0, json.dumps(answer), "")
        if words[0] == "schemas":
            words += ["--schema-registry", self.cluster.registry_url]
        else:
            words += ["--bootstrap-server", self.cluster.bootstrap]
        done = captured(lambda: (script if line.startswith("kafka-") else minikafka)(words), stdin)
        assert done.code == code, done
        return done

    def console(self) -> ConsoleThread:
        return ConsoleThread(ConsoleOptions(self.cluster.bootstrap))

    def fill(self) -> None:
        for name, text in FILES.items():
            (self.folder / name).write_text(text)
        with connect(Producer, self.cluster.bootstrap) as producer:
            for topic, number in (("t", 0), ("t", 1), ("tt", 0)):
                producer.send_many(topic, [b"v"] * 3, partition=number)
            for topic in (b"tt", b"_schemas"):
                producer.send("dead", b"v", headers={"dead-letter.topic": topic})
        first, other = TopicPartition("t", 0), TopicPartition("tt", 0)
        self.admin.alter_group_offsets("a", {first: 1, other: 1})
        for group in "bc":
            self.admin.alter_group_offsets(group, {first: 1})
        self.admin.alter_share_group_offsets("q", {first: 1})
        for user in ("ann", "bob"):
            self.run(f"users set {user} --password-file @password")
            self.run(f"quotas alter --user {user} --set producer_byte_rate=9")
            self.run(f"acls add --topic x --topic xx --allow-principal User:{user}")
        for subject, kind in (("s", "int"), ("s", "long"), ("ss", "int")):
            self.run(f"schemas register {subject} @{kind}.avsc")


@pytest.fixture(scope="module")
def filled(tmp_path_factory):
    topics = {"t": 2, "tt": 1, "dead": 1}
    with Cluster(config=SETTINGS, topics=topics, registry=True) as cluster:
        folder = tmp_path_factory.mktemp("files")
        with connect(Admin, cluster.bootstrap) as admin:
            Tools(cluster, admin, folder).fill()
        yield cluster, cluster.snapshot(), folder


@pytest.fixture
def tools(filled):
    cluster, snapshot, folder = filled
    cluster.restore(snapshot)
    with connect(Admin, cluster.bootstrap) as admin:
        yield Tools(cluster, admin, folder)
