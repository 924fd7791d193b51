"""An assignor's work grows no faster than the number of topics."""

from random import Random

import pytest
from harness.work import CountedText, counting_lines

from minikafka_client import TopicPartition, assignors
from minikafka_client.assignors import Subscription


@pytest.mark.parametrize("share", [1, 0.5])
@pytest.mark.parametrize("name", ["range", "round_robin", "sticky", "cooperative"])
def test_a_join_is_linear_in_the_topics(name, share):
    def lines(count):
        topics = [CountedText(f"t{number}") for number in range(count)]
        owned = [TopicPartition(topic, number) for topic in topics for number in range(4)]
        members = {"first": Subscription(topics, owned, 1)}
        for seed in range(2):
            members[f"new-{seed}"] = Subscription(Random(seed).sample(topics, int(share * count)))
        with counting_lines("") as counts:
            getattr(assignors, f"assign_{name}")(members, dict.fromkeys(topics, 4))
        return counts[0]

    assert lines(200) < 12 * lines(20)
