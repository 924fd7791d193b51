"""Tests which replicas hold back /readyz/in-sync, and what its text says about them."""

from uuid import UUID

import pytest

from minikafka.runtime.slices import run_to_completion
from minikafka.server.metadata.image import BrokerImage, MetadataImage, PartitionImage, TopicImage
from minikafka.server.metrics.in_sync import out_of_sync_reason

BROKER, EPOCH = 1, 70
IN_SYNC = PartitionImage([1, 2, 3], [1, 2], leader=2)
BEHIND = IN_SYNC._replace(isr=[2, 3])
LEADERLESS = IN_SYNC._replace(isr=[1], leader=-1)


def image_of(*partitions, topic="t"):
    image = MetadataImage()
    image.brokers[BROKER] = BrokerImage(BROKER, EPOCH, UUID(int=1), [], {}, None, False, False, [])
    image.topics[topic] = TopicImage(topic, UUID(int=2), dict(enumerate(partitions)))
    return image


def reason(image, epoch=EPOCH, awaited=()):
    return run_to_completion(out_of_sync_reason(image, BROKER, epoch, awaited))


@pytest.mark.parametrize(
    "partition",
    [
        IN_SYNC,
        PartitionImage([2, 3], [], leader=-1),
        BEHIND._replace(adding_replicas=[1]),
        BEHIND._replace(adding_replicas=[1], leader=-1),
    ],
)
def test_replicas_of_other_brokers_and_added_replicas_do_not_count(partition):
    assert reason(image_of(partition)) is None


@pytest.mark.parametrize(
    "partition", [BEHIND, BEHIND._replace(elr=[1]), BEHIND._replace(removing_replicas=[1])]
)
def test_replica_outside_the_isr_is_named(partition):
    assert reason(image_of(IN_SYNC, partition)) == "not in the ISR of 1 partition (t-1)"


def test_partition_without_a_leader_is_named_with_its_remedy():
    text = reason(image_of(LEADERLESS))
    assert text.startswith("no leader for 1 partition (t-0); start the stopped brokers")
    assert "`--lost` in `minikafka partitions elect TOPIC --unclean`" in text


def test_damaged_replica_counts_even_while_the_isr_needs_it():
    text = reason(image_of(IN_SYNC, IN_SYNC), awaited={("t", 1)})
    assert text.startswith("waiting for an intact copy of 1 partition (t-1)")


def test_isr_entry_of_the_previous_process_does_not_count():
    assert "registration" in reason(image_of(IN_SYNC), epoch=EPOCH + 1)
    assert "registration" in reason(MetadataImage())


def test_text_is_bounded_and_the_scan_pauses_after_each_partition():
    name = "n" * 249
    image = image_of(*[IN_SYNC, BEHIND, LEADERLESS] * 1000, topic=name)
    awaited = {(name, index) for index in range(0, 3000, 3)}
    text = reason(image, awaited=awaited)
    assert text.count("and 997 more") == 3
    assert len(text) < 3000
    assert len(list(out_of_sync_reason(image, BROKER, EPOCH, awaited))) == 3000
