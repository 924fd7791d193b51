"""Tests when the doctor notes that eligible leader replicas are off, and which value it advises."""

import re

import pytest
from unit.doctor.test_findings import cluster

from minikafka.doctor.judging.eligible_leaders import judge_eligible_leaders
from minikafka_client import FeatureLevels

ELR = "eligible.leader.replicas.version"
OFF = {ELR: FeatureLevels(0, 1, None), "metadata.version": FeatureLevels(7, 33, 23)}


@pytest.mark.parametrize(
    ("brokers", "features", "is_noted"),
    [
        (2, OFF, True),
        (1, OFF, False),
        (3, OFF | {ELR: FeatureLevels(0, 1, 0)}, True),
        (3, OFF | {ELR: FeatureLevels(0, 1, 1)}, False),
        (3, OFF | {ELR: FeatureLevels(0, 0, None)}, False),
        (3, {"metadata.version": FeatureLevels(1, 21, 21)}, False),
        (3, {}, False),
    ],
)
def test_only_a_replicated_cluster_that_could_enable_the_feature_gets_the_note(
    brokers, features, is_noted
):
    notes = judge_eligible_leaders(cluster(brokers, features=features))
    assert [each.is_note for each in notes] == [True] * is_noted


@pytest.mark.parametrize(
    ("values", "stored", "advised", "remark"),
    [
        ({1: 2, 2: 2, 3: 2}, None, "2", ""),
        ({1: 1, 2: 1, 3: 1}, None, "1", ""),
        ({1: 1, 2: 2, 3: 2}, None, "N", "the values 1 and 2"),
        ({1: 1, 2: 1}, None, "N", "not every broker has reported it"),
        ({}, None, "N", "not every broker has reported it"),
        ({1: 1, 2: 1, 3: 1}, 1, "N", "1 is already stored"),
    ],
)
def test_a_value_is_advised_only_if_it_is_certain(values, stored, advised, remark):
    configs = {id_: {"min.insync.replicas": str(value)} for id_, value in values.items()}
    state = cluster(features=OFF, broker_configs=configs, stored_min_isr=stored)
    (note,) = judge_eligible_leaders(state)
    assert re.findall("`(.*?)`", note.remedy) == [
        f"minikafka configs alter broker --set min.insync.replicas={advised}",
        f"minikafka cluster features --upgrade {ELR}=1",
    ]
    assert remark in note.remedy


def test_a_broker_that_the_listener_omits_may_have_another_value():
    state = cluster(features=OFF)
    listed = state.health.overview._replace(brokers=state.health.overview.brokers[:2])
    configs = {id_: state.broker_configs[id_] for id_ in (1, 2)}
    state = state._replace(health=state.health._replace(overview=listed), broker_configs=configs)
    (note,) = judge_eligible_leaders(state)
    assert "min.insync.replicas=N`" in note.remedy


@pytest.mark.parametrize("level", [22, 23])
def test_a_metadata_version_that_is_too_low_is_named(level):
    state = cluster(features=OFF | {"metadata.version": FeatureLevels(7, 33, level)})
    (note,) = judge_eligible_leaders(state)
    assert ("raised metadata.version to 23" in note.remedy) == (level < 23)
