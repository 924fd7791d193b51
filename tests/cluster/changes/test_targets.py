"""Every command, script and console route changes only its target, and no dry run changes anything.

In a row's command, `+OPTION` is omitted from the dry run, and `?OPTION` is given only to it.
"""

import argparse
import pkgutil
import re
from importlib import import_module
from importlib.util import find_spec

import pytest
from harness.brokers.cluster import RunningCluster
from harness.tools.cluster_state import ClusterState
from harness.tools.commands import Commands, captured, sent_twice
from harness.waiting import wait_until

from minikafka.cli import commands
from minikafka.cli.commands.scripts.names import SCRIPTS
from minikafka.console.routes import CHANGES
from minikafka.scripts.main import main as script
from minikafka.testing import connect
from minikafka_client import Admin, Producer

TT = "topic:tt end:tt-0 offset:a:tt-0"
B = "group:b offset:b:t-0"
RESET = "kafka-consumer-groups --reset-offsets +--execute"
ROWS = {
    "topics create new ?--validate-only": "topic:new",
    "topics delete tt": TT,
    "topics delete --regex ..+": f"{TT} topic:dead end:dead-0",
    "topics delete --regex --if-exists _.*": "",
    "topics alter t -p 3": "topic:t",
    "topics delete-records t": "start:t-0 start:t-1",
    "topics delete-records t -p 1 --before 2": "start:t-1",
    "topics delete-records --from-file @plain.csv": "start:t-0",
    "groups delete --regex b": B,
    "groups reset-offsets a --to-latest +--execute": "offset:a:t-0 offset:a:tt-0",
    "groups reset-offsets a --topic t --to-latest +--execute": "offset:a:t-0 offset:a:t-1",
    "groups reset-offsets c --from-file @ac.csv +--execute": "offset:c:t-0",
    "groups reset-offsets q --shift-by 1 +--execute": "offset:q:t-0",
    "groups delete-offsets a --topic t": "offset:a:t-0",
    "groups delete-offsets q --topic t": "offset:q:t-0",
    "configs alter topic t --set retention.ms=-1 ?--validate-only": "config:t",
    "acls add --topic x --allow-principal User:eve": "acl:x:eve",
    "acls remove --topic x --allow-principal User:ann": "acl:x:ann",
    "users set ann --password-file @password --iterations 5000": "user:ann:256 user:ann:512",
    "users delete ann --mechanism SCRAM-SHA-256": "user:ann:256",
    "quotas alter --user ann --delete producer_byte_rate ?--validate-only": "quota:ann",
    "cluster features --downgrade transaction.version=1": "feature:transaction.version",
    "dead-letters resend dead 0:0 ?--dry-run": "end:tt-0",
    "schemas register s @double.avsc": "schema:s:3",
    "schemas compatibility s --set NONE": "compatibility:s",
    "schemas delete s ?--dry-run": "schema:s:1 schema:s:2",
    "schemas delete s --version latest --permanent ?--dry-run": "schema:s:2",
    "kafka-topics --delete --topic t.": TT,
    "kafka-topics --alter --topic t --partitions 3": "topic:t",
    "kafka-configs --alter --topic t --add-config retention.ms=-1": "config:t",
    "kafka-configs --alter --user ann --delete-config SCRAM-SHA-512": "user:ann:512",
    "kafka-configs --alter --user ann --delete-config producer_byte_rate": "quota:ann",
    "kafka-acls --remove --topic x --force": "acl:x:ann acl:x:bob",
    "kafka-consumer-groups --delete --group b": B,
    "kafka-consumer-groups --delete-offsets --group a --topic t": "offset:a:t-0",
    f"{RESET} --group b --all-topics --to-latest": "offset:b:t-0",
    f"{RESET} --group b --from-file @plain.csv ?--dry-run": "offset:b:t-0",
    f"{RESET} --all-groups --from-file @ac.csv ?--export": "offset:a:t-0 offset:c:t-0",
    f"{RESET} --all-groups --from-file @plain.csv": "",
    f"{RESET} --all-groups --from-file @broken.csv": "",
    'topic/create {"name": "new"}': "topic:new",
    'topic/grow {"name": "t", "partitions": 3}': "topic:t",
    'topic/configure {"name": "t", "key": "retention.ms", "value": "-1"}': "config:t",
    'topic/empty {"name": "t", "confirm": "t"}': "start:t-0 start:t-1",
    'topic/delete {"name": "tt", "confirm": "tt"}': TT,
    'record/write {"name": "t", "partition": 1, "key": "k", "value": "v"}': "end:t-1",
    'record/resend {"name": "t", "partition": 1, "offset": 0, "to": "tt"}': "end:tt-0",
    'dead-letters/plan {"name": "dead", "origin": "tt"}': "",
    'dead-letters/resend {"name": "dead", "before": "0:1"}': "end:tt-0",
    'group/plan {"id": "a", "to": "latest"}': "",
    'group/reset {"id": "a", "moves": [{"topic": "t", "partition": 1, "new": 2}]}': "offset:a:t-1",
    'group/forget {"id": "a", "topic": "t"}': "offset:a:t-0",
    'group/delete {"id": "b"}': B,
}
STEPS_ON_TWO_NODES = {
    "partitions reassign --regex [_t].* -r 2 +--execute": "topic:t",
    "partitions reassign --from-file - +--execute": "topic:t",
    "partitions elect t": "topic:t",
    "partitions moves --wait": "",
    "cluster retire 2 --allow-fewer-replicas ?--dry-run": "topic:t",
    "cluster remove-voter 2": "voter:2",
    "cluster add-voter --node-config FILE": "voter:2",
    "cluster unregister-controller 2": "",
    "cluster remove-voter 2 --yes": "voter:2",
}
WITH_THEIR_OWN_TEST = (
    "transactions abort|partitions cancel|kafka-cluster"  # These are below.
    "|storage (repair|format)|kafka-storage"  # See test_log_repair.py and test_cli_storage.py.
    # These are with the tests of the scripts.
    "|kafka-(reassign-partitions|leader-election|delete-records|features|metadata-quorum)"
)
HARMLESS = (
    r"\S+ (list|describe)|bench \w+|cluster (health|quorum|log-dirs|api-versions)"
    "|groups (lag|export-offsets)|schemas (show|check)|schema/check|topics (offsets|sizes)"
    "|storage (info|random-uuid|version-mapping|feature-dependencies)|transactions find-hanging"
    "|console|consume|produce|doctor|dump-log|monitoring|registry|scripts|start-container|up|cub"
    r"|kafka-(broker-api-versions|console-\w+|get-offsets|server-start|run-class|log-dirs|dump-log)"
    r"|kafka-\w+-perf-test|drill"
)


@pytest.fixture(scope="module")
def initial_state(filled):
    cluster, snapshot, _ = filled
    cluster.restore(snapshot)
    with connect(Admin, cluster.bootstrap) as admin:
        return ClusterState(admin, cluster.registry_url).read()


def check_row(state, run, line, keys, before=None):
    real = re.sub(r" \?\S+", "", line).replace(" +", " ")
    if real != line:
        with state.changing("", before):
            run(re.sub(r" \+\S+", "", line).replace(" ?", " "))
    with state.changing(keys, before):
        run(real)


@pytest.mark.parametrize("line", ROWS)
def test_only_the_target_changes(initial_state, tools, line):
    check_row(tools, tools.run, line, ROWS[line], initial_state)


def test_every_action_has_a_row_or_is_known_to_be_harmless():
    actions = [*CHANGES, *SCRIPTS]
    for module in pkgutil.iter_modules(commands.__path__):
        path = f"{commands.__name__}.{module.name}.arguments"
        parser = import_module(path).parser() if find_spec(path) else argparse.ArgumentParser()
        name = module.name.replace("_", "-")
        choices = [a.choices for a in parser._actions if isinstance(a, argparse._SubParsersAction)]
        actions += [f"{name} {word}" for words in choices for word in words] or [name]
    assert not [
        action
        for action in actions
        if not re.fullmatch(f"{HARMLESS}|{WITH_THEIR_OWN_TEST}", action)
        and not any(line.startswith(f"{action} ") for line in ROWS | STEPS_ON_TWO_NODES)
    ]


def test_abort_ends_only_the_named_transaction(tools):
    address = tools.cluster.bootstrap
    with (
        connect(Producer, address, transactional_id="first") as first,
        connect(Producer, address, transactional_id="second") as second,
    ):
        for producer in (first, second):
            producer.begin_transaction()
            producer.send("tt", b"open")
            producer.flush()
        with tools.changing("end:tt-0"):
            tools.run("transactions abort tt 0 --start-offset 4")
        producers = tools.admin.describe_producers(("tt", 0))
        assert {each.transaction_start_offset for each in producers} & {3, 4} == {3}


def test_changes_of_replicas_brokers_and_voters(tmp_path, monkeypatch):
    for name in ("add_raft_voter", "remove_raft_voter"):
        monkeypatch.setattr(Admin, name, sent_twice(getattr(Admin, name)))
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
        "auto.leader.rebalance.enable": "false",
        "min.insync.replicas": "1",
    }
    plan = b'{"partitions": [{"topic": "t", "partition": 0, "replicas": [2, 1]}]}'
    with RunningCluster(tmp_path, 2, first_id=1, dynamic=True, settings=settings) as cluster:
        cli = Commands(cluster[1].bootstrap)

        def layout(node):
            topics = cluster.metadata("t", "other", "_schemas", among=[node]).topics
            return {each.name: each.partitions for each in topics}

        def run(line):
            words = [cluster[2].properties_file if w == "FILE" else w for w in line.split()]
            cli.run(*words, stdin=plan)
            wait_until(lambda: layout(cluster[1]) == layout(cluster[2]))

        for name in ("t", "other", "_schemas"):
            cli.run("topics", "create", name, "--replica-assignment", 1)
        wait_until(lambda: all(all(layout(node).values()) for node in cluster.nodes))
        with connect(Admin, cli.bootstrap) as admin:
            for line, keys in STEPS_ON_TWO_NODES.items():
                check_row(ClusterState(admin), run, line, keys)
        cluster[2].stop()
        with connect(Admin, cli.bootstrap) as admin:
            state = ClusterState(admin)
            with state.changing("topic:t topic:other"):
                admin.alter_partition_reassignments({("t", 0): [2], ("other", 0): [2]})
            with state.changing("topic:t"):
                cli.run("partitions", "cancel", "t")
            with state.changing("broker:2"):
                words = ["kafka-cluster", "unregister", "--id", "2", "-b", cli.bootstrap]
                assert captured(lambda: script(words)).code == 0
