"""Runs the probes on Apache Kafka and minikafka processes.

A setting must take effect when it is in the properties file, after a dynamic change, and after
`kill -9` and a restart. A changed setting must also outlast a restart from a metadata snapshot, and
one minikafka node must get its TLS and SASL settings from the leader's snapshot.

A JVM takes seconds to start, so probes whose settings do not conflict share a cluster. `make
setting-effects` takes 10 minutes, and needs Maven 3.10 and JDK 25. `ARGS='-k logs-file-apache'`
selects one cluster.

These settings are tested only on minikafka:

- Socket buffers and backlog, `queued.max.request.bytes`, quota windows, timeouts and backoffs
  between nodes, the quorum's fetch sizes, and the rate of moves between log directories affect only
  speed or memory. The tests read the value from the component that uses it.
- The probe of `replica.fetch.max.bytes` and `replica.fetch.response.max.bytes` inspects a
  follower's log between two fetches, which requires virtual time.
- The settings of delegation tokens and most settings of SASL need listeners with authentication,
  and have their own tests.
- `tests/unit/security/tls` shows the effect of each `ssl.…` setting. Only the stores and
  `ssl.client.auth` are tried on Kafka too.
- Apache Kafka does not have `minikafka.log.*`, `minikafka.metrics.*`, `minikafka.send.path` and
  `minikafka.uvloop.enable`.
"""

import pytest
from harness.brokers.broker import Software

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
)
from setting_effects.probe import Trial, probes_of

RECONFIGURABLE = [
    deployment.extra_listener,
    housekeeping.a_pass_ends_when_the_offset_map_is_full,
    housekeeping.throttled_cleaner,
    deployment.connections_of_one_address,
]
CLUSTERS = {
    "coordinators": [
        coordinators.consumer_groups,
        modern_groups.share_members,
        modern_groups.streams_members,
        coordinators.classic_groups,
        coordinators.committed_offsets,
        coordinators.transactions_time_out_and_expire,
        share_coordinator.share_state_log,
        share_leader.share_partitions,
    ],
    "logs": [
        logs.requests_about_topics,
        logs.retention,
        logs.checkpoints,
        logs.producers_expire,
        logs.fetches,
        logs.metadata_snapshots,
        coordinators.rebalance_protocols,
        coordinators.limits_of_group_configs,
        connections.large_requests_and_idle_connections,
    ],
    "internal_topics": [
        logs.defaults_of_topics,
        logs.hours,
        coordinators.internal_topics,
        coordinators.writes_of_coordinators_time_out,
        share_coordinator.share_state_topic,
        replicas.leaders_are_balanced,
    ],
    "lag": [
        coordinators.batch_waits_for_the_previous_transaction,
        replicas.a_follower_that_lags_leaves_the_isr,
        replicas.uncontrolled_shutdown,
    ],
    "sessions": [
        replicas.followers_wait_for_min_bytes,
        replicas.unresponsive_broker_is_fenced,
        replicas.leaders_stay,
        replicas.a_broker_without_a_controller_gives_up,
    ],
    "topic_defaults": [
        *probes_of(topic_defaults).values(),
        logs.producer_expiration,
        coordinators.assignment_interval,
        modern_groups.share_assignment_interval,
        modern_groups.streams_assignment_interval,
        coordinators.unverified_transactions,
        connections.connections_per_address,
    ],
    "dead_letters": [share_leader.dead_letter_topics],  # It needs the default topic configs.
    "throttles": [replicas.a_leader_throttles, replicas.a_follower_throttles],
    "availability": [connections.connections_in_all, replicas.a_replica_is_out_of_sync],
    "min_isr": [replicas.too_few_replicas_are_in_sync],
    "outage": [replicas.unclean_elections_are_enabled_during_an_outage],
    "admission": [logs.cordoned_directories, connections.connection_rate],
    "housekeeping": [
        deployment.older_synonyms,
        modern_groups.first_tasks_and_their_standbys,
        modern_groups.task_offsets_and_client_tags,
        deployment.values_from_a_provider,
        housekeeping.disabled_cleaner,
        housekeeping.idle_logs_are_flushed,
        housekeeping.an_idle_metadata_log_does_not_grow,
        housekeeping.metadata_log_sizes,
    ],
    "deployment": [
        deployment.dynamic_quorum,
        deployment.directories,
        deployment.inter_broker_listener,
        deployment.consumers_are_sent_to_their_rack,
        deployment.fetchers_of_a_combined_node,
        *RECONFIGURABLE,
    ],
}
SIMULATED_ONLY = [replicas.partition_limit, replicas.response_limit, replicas.unreported_failure]
"""These probes inspect a follower's log between any two of its fetches, or make a disk fail."""

ALTERED_CLUSTERS = {
    name: probes for name, probes in CLUSTERS.items() if all(each.is_dynamic for each in probes)
} | {
    "deployment": [deployment.static_quorum, deployment.fetchers_of_a_broker, *RECONFIGURABLE],
    "added_listeners": [security.added_listeners, logs.a_retry_from_before_the_restart_is_detected],
    "stores": [security.replaced_stores],
    "secrets": [security.replaced_stores, security.replaced_password],
}

FORGOTTEN_BY_KAFKA = [
    ("restarted", logs.a_retry_from_before_the_restart_is_detected),
    ("snapshot", topic_defaults.flushes_by_time),
]
"""Apache Kafka 4.4 does not apply the altered settings of these probes after such a start."""

TRIALS = [
    *(pytest.param(probes, False, id=f"{name}-file") for name, probes in CLUSTERS.items()),
    *(
        pytest.param(probes, True, id=f"{name}-altered")
        for name, probes in ALTERED_CLUSTERS.items()
    ),
]


@pytest.mark.parametrize("software", Software, ids=lambda software: software.name.lower())
@pytest.mark.parametrize(("probes", "altered"), TRIALS)
def test_settings_take_effect(probes, altered, software, tmp_path):
    if software is Software.APACHE and probes is CLUSTERS["throttles"] and not altered:
        pytest.skip("Apache Kafka 4.3 ignores replication throttles in its file")
    is_about_secrets = security.replaced_password in probes
    if software is Software.APACHE and is_about_secrets:
        pytest.skip("Apache Kafka does not apply a new JAAS entry to a running listener")
    omitted = FORGOTTEN_BY_KAFKA if software is Software.APACHE else []
    trial = Trial(*probes, altered=altered, installs=is_about_secrets, omitted=omitted)
    trial.run_processes(software, tmp_path)
