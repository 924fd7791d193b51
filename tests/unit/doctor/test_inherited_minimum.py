"""Tests when the doctor reports an inherited `min.insync.replicas=1`, and what it advises."""

import re

import pytest
from unit.doctor.test_findings import PARTITION, cluster

from minikafka.doctor.judging.inherited_minimum import judge_inherited_minimum
from minikafka.protocol.types import ZERO_UUID
from minikafka_client import PartitionInfo, TopicDescription

RAISE = "minikafka configs alter broker --set min.insync.replicas=2"
ORDERS = frozenset({"orders"})


@pytest.mark.parametrize(
    ("state", "is_reported"),
    [
        (cluster(inheriting_min_isr_1=ORDERS), True),
        (cluster(), False),
        (cluster(2, inheriting_min_isr_1=ORDERS), False),
        (cluster(inheriting_min_isr_1=ORDERS, own_min_isr={2: 1}), False),
        (cluster(inheriting_min_isr_1=ORDERS, broker_configs={1: {}, 2: {}}), False),
        (cluster(health={"reassigning": [PARTITION]}, inheriting_min_isr_1=ORDERS), False),
    ],
    ids=["inherited", "own", "two replicas", "in a file", "broker down", "moving"],
)
def test_only_a_minimum_that_nobody_has_chosen_is_a_problem(state, is_reported):
    assert [each.is_note for each in judge_inherited_minimum(state)] == [False] * is_reported


@pytest.mark.parametrize(
    ("pair", "commands"),
    [
        ("inherits", ["minikafka configs alter topic pair --set min.insync.replicas=1", RAISE]),
        ("has its own", [RAISE]),
        ("was not read", [RAISE]),
    ],
)
def test_the_remedy_overwrites_no_minimum_of_a_topic(pair, commands):
    state = cluster(inheriting_min_isr_1=ORDERS | ({"pair"} if pair == "inherits" else set()))
    partitions = {0: PartitionInfo(0, 1, 0, (1, 2), (1, 2), ())}
    state.health.topics["pair"] = TopicDescription("pair", ZERO_UUID, False, partitions)
    if pair != "was not read":
        state.topic_configs["pair"] = {}
    (finding,) = judge_inherited_minimum(state)
    assert re.findall("`(.*?)`", finding.remedy) == commands
    assert finding.remedy.startswith("Make sure") == (pair == "was not read")
