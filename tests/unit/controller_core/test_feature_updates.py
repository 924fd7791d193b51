"""Tests UpdateFeatures: upgrades, downgrades, supported ranges and atomicity."""

from typing import Any

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from minikafka.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from minikafka.server.metadata.features import SUPPORTED

ELR = "eligible.leader.replicas.version"
UP, SAFE, UNSAFE = 1, 2, 3
PREFIX = "The update failed for all features since the following feature had an error: "


def update(
    bench: Any, *updates: tuple[str, int, int], version: int = 2, validate_only: bool = False
) -> Any:
    request = UpdateFeaturesRequest(
        feature_updates=[
            FeatureUpdateKey(feature=name, max_version_level=level, upgrade_type=kind)
            for name, level, kind in updates
        ],
        validate_only=validate_only,
    )
    return bench.take(bench.decide(request, version))


def refusal(bench: Any, *updates: tuple[str, int, int]) -> str:
    features, length = dict(bench.image.features), len(bench.log)
    with pytest.raises(KafkaError) as refused:
        update(bench, *updates)
    assert refused.value.code is ErrorCode.INVALID_UPDATE_VERSION
    assert (bench.image.features, len(bench.log)) == (features, length)
    assert refused.value.message.startswith(PREFIX)
    return refused.value.message.removeprefix(PREFIX)


def test_feature_can_be_downgraded_and_upgraded(bench: Any) -> None:
    assert bench.image.features[ELR] == 1
    assert update(bench, (ELR, 0, SAFE)).error_code == ErrorCode.NONE
    assert ELR not in bench.image.features
    update(bench, (ELR, 1, UP))
    assert bench.image.features[ELR] == 1


def test_enabling_elr_makes_min_isr_cluster_wide(make_bench: Any) -> None:
    bench = make_bench(min_insync_replicas="2")
    bench.activate()
    bench.up(1)
    update(bench, (ELR, 0, SAFE))
    bench.image.configs[4, "1"] = {"min.insync.replicas": "1"}
    del bench.image.configs[4, ""]
    update(bench, (ELR, 1, UP))
    assert bench.image.cluster_configs == {"min.insync.replicas": "2"}
    assert bench.image.broker_configs(1) == {}


def test_disabling_elr_refills_an_empty_isr(bench: Any) -> None:
    bench.up(2)
    for name, replicas in (("alone", [2]), ("orders", [1, 2])):
        topic = CreatableTopic(
            name=name,
            num_partitions=-1,
            replication_factor=-1,
            assignments=[CreatableReplicaAssignment(partition_index=0, broker_ids=replicas)],
            configs=[CreatableTopicConfig(name="min.insync.replicas", value="2")],
        )
        bench.take(bench.decide(CreateTopicsRequest(topics=[topic])))
    bench.heartbeat(2, want_fence=True)
    assert (bench.partition("alone").isr, bench.partition("alone").elr) == ([], [2])
    assert (bench.partition("orders").isr, bench.partition("orders").elr) == ([1], [2])
    update(bench, (ELR, 0, SAFE))
    assert (bench.partition("alone").isr, bench.partition("alone").elr) == ([2], [])
    assert (bench.partition("orders").isr, bench.partition("orders").elr) == ([1], [])
    bench.heartbeat(2)
    assert bench.partition("alone").leader == 2


def test_unchanged_level_writes_no_record(bench: Any) -> None:
    before = len(bench.log)
    answer = update(bench, ("metadata.version", 33, UP), (ELR, 1, SAFE), version=1)
    assert [(r.feature, r.error_code) for r in answer.results] == [
        ("metadata.version", ErrorCode.NONE),
        (ELR, ErrorCode.NONE),
    ]
    assert update(bench).error_code == ErrorCode.NONE
    assert len(bench.log) == before


def test_validate_only_changes_nothing(bench: Any) -> None:
    assert update(bench, (ELR, 0, SAFE), validate_only=True).error_code == ErrorCode.NONE
    assert bench.image.features[ELR] == 1


def test_version_0_allows_a_downgrade_by_a_flag(bench: Any) -> None:
    asked = FeatureUpdateKey(feature=ELR, max_version_level=0)
    request = UpdateFeaturesRequest(feature_updates=[asked])
    with pytest.raises(KafkaError, match="Can't downgrade"):
        bench.decide(request, 0)
    asked.allow_downgrade = True
    bench.take(bench.decide(request, 0))
    assert ELR not in bench.image.features


@pytest.mark.parametrize(
    ("name", "level", "kind", "reason"),
    [
        ("nope", 1, UP, "Local controller 1 does not support this feature."),
        ("nope", 0, UP, "Feature nope not found."),
        ("metadata.version", -1, UP, "A feature version cannot be less than 0."),
        ("metadata.version", 34, UP, "Local controller 1 only supports versions 7-33"),
        ("metadata.version", 6, UNSAFE, "Local controller 1 only supports versions 7-33"),
        (
            "metadata.version",
            29,
            UP,
            "Can't downgrade the version of this feature without setting the upgrade type to "
            "either safe or unsafe downgrade.",
        ),
        ("metadata.version", 30, 9, "The controller does not support the given upgrade type."),
        ("kraft.version", 2, UP, "Local controller 1 only supports versions 0-1"),
    ],
)
def test_invalid_update_is_rejected_with_a_reason(
    bench: Any, name: str, level: int, kind: int, reason: str
) -> None:
    message = refusal(bench, (ELR, 0, SAFE), (name, level, kind))
    assert message == f"Invalid update version {level} for feature {name}. {reason}"


def test_kraft_version_upgrade_requires_support_from_all_voters(bench: Any) -> None:
    assert refusal(bench, ("kraft.version", 1, UP)) == (
        "Invalid upgrade of kraft.version to KRAFT_VERSION_1 because not all of the voters "
        "support it"
    )
    bench.controller.state.can_upgrade_kraft_version = lambda level: level == 1
    asked = FeatureUpdateKey(feature="kraft.version", max_version_level=1, upgrade_type=UP)
    for validate_only, raised in ((True, None), (False, 1)):
        request = UpdateFeaturesRequest(feature_updates=[asked], validate_only=validate_only)
        decision = bench.decide(request, 2)
        assert (decision.kraft_version, decision.records) == (raised, [])


@pytest.mark.parametrize("kind", [SAFE, UNSAFE])
def test_kraft_version_cannot_be_downgraded(bench: Any, kind: int) -> None:
    bench.image.features["kraft.version"] = 1
    message = refusal(bench, ("kraft.version", 0, kind))
    assert message == (
        "Invalid update version 0 for feature kraft.version. Can't downgrade the version of this "
        "feature."
    )


@pytest.mark.parametrize("name", SUPPORTED)
def test_unsupported_level_is_rejected(bench: Any, name: str) -> None:
    refused = refusal(bench, (name, SUPPORTED[name][1] + 1, UP))
    assert f"for feature {name}. Local controller 1 " in refused


def test_lossy_metadata_downgrade_is_rejected(bench: Any) -> None:
    assert refusal(bench, ("metadata.version", 29, SAFE)) == (
        "Unsupported metadata.version downgrade from 33 to 29. Refusing to perform the requested "
        "downgrade because it might delete metadata information."
    )
    assert refusal(bench, ("metadata.version", 29, UNSAFE)) == (
        "Unsupported metadata.version downgrade from 33 to 29. Unsafe metadata downgrade is not "
        "supported in this version."
    )
    assert "from 33 to 32" in refusal(bench, ("metadata.version", 32, SAFE))
    bench.image.features["metadata.version"] = 32
    assert "from 32 to 31" in refusal(bench, ("metadata.version", 31, SAFE))
    bench.image.features["metadata.version"] = 29
    update(bench, ("metadata.version", 25, SAFE))
    assert bench.image.features["metadata.version"] == 25
    assert refusal(bench, ("metadata.version", 26, SAFE)).endswith(
        "Can't downgrade to a newer version."
    )


def test_elr_requires_a_recent_metadata_version(bench: Any) -> None:
    update(bench, (ELR, 0, SAFE))
    bench.image.features["metadata.version"] = 22
    assert refusal(bench, (ELR, 1, UP)).endswith("It requires metadata.version 23 or higher.")


def test_every_node_must_support_the_new_level(bench: Any) -> None:
    bench.image.brokers[1].features["metadata.version"] = (7, 29)
    bench.image.features["metadata.version"] = 29
    assert refusal(bench, ("metadata.version", 30, UP)).endswith(
        "Broker 1 only supports versions 7-29"
    )
