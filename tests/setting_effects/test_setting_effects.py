"""Every setting takes effect from the file, when altered, and after restarts from the metadata
log and from a snapshot.

A new setting needs a probe. These tests run in the simulation, and `on_processes.py` runs the same
probes on processes of minikafka and Apache Kafka.
"""

import ast
from itertools import chain
from pathlib import Path

import pytest

from minikafka.server.settings.broker import BrokerSettings, unprefixed
from minikafka.server.settings.keys.authorizer import AuthorizerSettings
from minikafka.server.settings.keys.sasl import SaslSettings
from minikafka.server.settings.keys.ssl import SslSettings
from minikafka.server.settings.topic import TopicSettings
from setting_effects import (
    connections,
    coordinators,
    deployment,
    housekeeping,
    logs,
    modern_groups,
    replicas,
    security,
    share_coordinator,
    share_leader,
    topic_defaults,
    tuning,
)
from setting_effects.on_processes import ALTERED_CLUSTERS, CLUSTERS, SIMULATED_ONLY
from setting_effects.probe import Trial, probes_of

PROBES = probes_of(
    connections,
    coordinators,
    logs,
    modern_groups,
    replicas,
    share_coordinator,
    share_leader,
    topic_defaults,
)
ALL_PROBES = PROBES | probes_of(deployment, housekeeping, security)
NOT_IN_KAFKA = {
    "minikafka.cluster.creation.enable": "simulation/node/test_cluster_creation.py",
    "minikafka.create.topics": "cluster/node/test_image_variables.py",
    "minikafka.disk.reserve.bytes": "cluster/log/test_disk_full.py",
    "minikafka.disk.stall.timeout.ms": "cluster/log/test_disk_stalls.py",
    "minikafka.early.fencing.enable": "simulation/quorum/test_vanished_brokers.py",
    "minikafka.emulate.kafka": "cluster/node/test_emulating_kafka.py",
    "minikafka.ignore.dynamic.network.configs": "simulation/node/test_stored_settings.py",
    "minikafka.log.check.bytes.per.second": "simulation/replication/test_log_checker.py",
    "minikafka.log.format": "unit/node/test_process_logging.py",
    "minikafka.log.index.memory.bytes": "simulation/log/test_log_index_memory.py",
    "minikafka.log.level": "cluster/node/test_upgrade_while_running.py",
    "minikafka.max.request.elements": "cluster/wire/test_wide_requests.py",
    "minikafka.memory.limit.bytes": "cluster/node/test_memory_limit.py",
    "minikafka.metrics.host": "cluster/node/test_probes.py",
    "minikafka.metrics.port": "cluster/node/test_metrics.py",
    "minikafka.scram.users": "cluster/node/test_image_variables.py",
    "minikafka.send.path": "cluster/wire/test_wire_bad_input.py",
    "minikafka.ssl.crl.location": "unit/security/tls/test_revocation.py",
    "minikafka.trust.compressed.batches": "cluster/wire/test_compressed_batches.py",
    "minikafka.uvloop.enable": "unit/node/test_main_process.py",
}
"""The settings that only minikafka has, and the file that tests each."""
SET_BY_VARIABLES = {
    "minikafka.create.topics": "KAFKA.CREATE.TOPICS",
    "minikafka.scram.users": "KAFKA.CLIENT.USERS",
}
"""The tests of these settings use a variable of the container image, here with `.` for `_`."""
ONLY_FOR_TOPICS = {
    "errors.deadletterqueue.group.enable": "simulation/groups/share_leader/test_dead_letters.py",
    "follower.replication.throttled.replicas": "scenarios/replication/throttle_scenarios.py",
    "internal.segment.bytes": "unit/settings/test_topic_settings.py",
    "leader.replication.throttled.replicas": "scenarios/replication/throttle_scenarios.py",
}
"""The topic settings that take no default from a broker setting, and the file that tests each."""
QUOTA_SETTINGS = {"controller.quota.window.num", "controller.quota.window.size.seconds"}
"""These settings are tested in `simulation/security/test_client_quotas.py`."""
SASL_SETTINGS = {
    *SaslSettings.declarations,
    "connection.failed.authentication.delay.ms",
    "connections.max.reauth.ms",
}
"""These need SASL listeners, and are tested in `simulation/security/sasl` and `unit/security`."""
ACL_SETTINGS = set(AuthorizerSettings.declarations)
"""These settings need several principals, and are tested in `simulation/security/rights`."""
TLS_SETTINGS = {*SslSettings.declarations, "security.inter.broker.protocol"}
"""The simulation has no TLS. These settings are tested in `security.py` and `unit/security`."""


@pytest.mark.parametrize("name", PROBES)
def test_settings_take_effect(name):
    Trial(PROBES[name]).simulate()


@pytest.mark.parametrize("name", [name for name in PROBES if PROBES[name].is_dynamic])
def test_settings_take_effect_when_altered(name):
    Trial(PROBES[name], altered=True).simulate()


@pytest.mark.weekly
@pytest.mark.parametrize(
    ("name", "key"), [(name, key) for name in PROBES for key in PROBES[name].settings]
)
def test_probe_fails_without_its_setting(name, key):
    with pytest.raises(ExceptionGroup) as failures:
        Trial(PROBES[name].without(key)).simulate()
    assert failures.group_contains(AssertionError)


def test_tuning_settings_reach_their_components():
    Trial(tuning.tuned_parts).simulate()


def code_in(*files):
    """Return the strings and keyword arguments in the files, without comments and docstrings."""
    nodes = [node for file in files for node in ast.walk(ast.parse(file.read_bytes()))]
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    strings = [n.value for n in nodes if isinstance(n, ast.Constant) and n not in docstrings]
    keywords = [node.arg for node in nodes if isinstance(node, ast.keyword)]
    return " ".join(map(str, strings + keywords)).replace("_", ".")


def test_every_setting_has_a_test():
    acted_upon = {k for k, s in BrokerSettings.declarations.items() if s.acted_upon}
    assert acted_upon == settings_of(ALL_PROBES.values()).union(
        tuning.HELD_AT, NOT_IN_KAFKA, QUOTA_SETTINGS, SASL_SETTINGS, ACL_SETTINGS, TLS_SETTINGS
    )
    for key, file in NOT_IN_KAFKA.items():
        assert key.startswith("minikafka.")
        assert SET_BY_VARIABLES.get(key, key) in code_in(Path(__file__).parents[1] / file)
    tests = Path(__file__).parents[1]
    files = [*tests.glob("simulation/security/sasl/*.py"), *tests.glob("unit/security/*.py")]
    of_logins = code_in(*files)
    assert [key for key in SASL_SETTINGS if key not in of_logins] == []


def test_every_topic_setting_has_a_test():
    """The test of a broker setting covers the topic setting whose default it is."""
    of_brokers = {k for k, s in BrokerSettings.declarations.items() if s.acted_upon}
    assert ONLY_FOR_TOPICS.keys() == {
        key
        for key, declared in TopicSettings.declarations.items()
        if declared.acted_upon and of_brokers.isdisjoint(declared.synonyms)
    }
    for key, file in ONLY_FOR_TOPICS.items():
        assert key in code_in(Path(__file__).parents[1] / file)


def test_every_probe_runs_on_processes():
    listed = list(chain(*CLUSTERS.values(), *ALTERED_CLUSTERS.values(), SIMULATED_ONLY))
    assert [name for name, each in ALL_PROBES.items() if each not in listed] == []


def test_every_dynamic_setting_is_altered_on_processes():
    dynamic = {
        k for k in settings_of(ALL_PROBES.values()) if BrokerSettings.declarations[k].dynamic
    }
    altered = settings_of(each for each in chain(*ALTERED_CLUSTERS.values()) if each.is_dynamic)
    assert dynamic - altered == {"config.providers"}  # See docs/reference/differences.md.


def settings_of(probes):
    return {unprefixed(key) for each in probes for key in each.settings}
