"""The shortcuts for a lag exporter's requests change no response and block no event loop."""

from copy import deepcopy
from random import Random
from uuid import UUID

import pytest
from harness.work import calls_of
from unit.api.test_transactions import new_producer, ready
from unit.api.test_txn_offset_commit import commit, stage

from minikafka.protocol.messages import offset_fetch as messages
from minikafka.protocol.messages.describe_groups import DescribeGroupsRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.runtime.slices import run_to_completion
from minikafka.server.api.groups import offset_fetch
from minikafka.server.dispatch import splitting

__all__ = ["ready"]  # a fixture


def random_fetch(random, version, ids):
    has_repeats = random.random() < 0.4

    def pick(among, count):
        if has_repeats:
            return random.choices(among, k=count)
        return random.sample(among, min(count, len(among)))

    def topic(name, indexes):
        if version < 8:
            return messages.OffsetFetchRequestTopic(name=name, partition_indexes=indexes)
        known = {"topic_id": ids.get(name, UUID(int=7))} if version >= 10 else {"name": name}
        return messages.OffsetFetchRequestTopics(partition_indexes=indexes, **known)

    def topics():
        if version > 1 and random.random() < 0.1:
            return None
        # The last two shapes make the node split the request, between topics and within one.
        width, depth = random.choice([(3, 4)] * 8 + [(30, 20)] * 2 + [(200, 20), (1, 2500)])
        names = pick([*ids, *map(str, range(width))], random.randrange(width + 4))
        return [topic(name, pick(range(-1, depth), random.randrange(depth))) for name in names]

    request = messages.OffsetFetchRequest(require_stable=version >= 7 and random.random() < 0.5)
    if version < 8:
        request.group_id, request.topics = random.choice("ghi"), topics()
    else:
        request.groups = [
            messages.OffsetFetchRequestGroup(group_id=each, topics=topics())
            for each in pick("ghi", random.choice([1, 1, 3, 12]))
        ]
    return request


def turn_off_shortcuts(patch):
    patch.setattr(splitting, "_are_distinct", lambda arrays: False)
    patch.setattr(offset_fetch, "_no_offsets_in", lambda version: None)


@pytest.mark.parametrize("version", range(1, 11))
@pytest.mark.parametrize("seed", [1])
async def test_responses_equal_those_without_the_shortcuts(ready, seed, version):
    ids = {"t": ready.services.image.topics["t"].topic_id, "other": ready.add_topic("other", 2)}
    await commit(ready, 3)
    assert await stage(ready, await new_producer(ready), 7, group_id="h") == 0
    random = Random(f"{seed} {version}")
    for _ in range(25):
        request = random_fetch(random, version, ids)
        with pytest.MonkeyPatch.context() as patch:
            turn_off_shortcuts(patch)
            expected = await ready.ask(request, version)
        assert await ready.ask(request, version) == expected


@pytest.mark.parametrize("seed", range(3))
def test_same_repeats_are_dropped_without_the_shortcut(seed):
    random = Random(seed)
    for _ in range(60):
        names = [str(random.randrange(random.choice([3, 10**6]))) for _ in range(30)]
        request = random.choice(
            [
                random_fetch(random, random.choice([4, 8, 10]), {"t": UUID(int=1)}),
                DescribeGroupsRequest(groups=names),
                MetadataRequest(topics=[MetadataRequestTopic(name=each) for each in names]),
            ]
        )
        expected = deepcopy(request)
        with pytest.MonkeyPatch.context() as patch:
            turn_off_shortcuts(patch)
            run_to_completion(splitting.drop_repeats(expected, 3))
        run_to_completion(splitting.drop_repeats(request, 3))
        assert request == expected


def test_topic_ids_with_equal_hashes_are_compared_in_many_steps():
    ids = [UUID(int=1 + n * (2**61 - 1)) for n in range(200)]
    request = MetadataRequest(topics=[MetadataRequestTopic(topic_id=each) for each in ids])
    assert len([*splitting.drop_repeats(request, 3)]) >= len(ids)


@pytest.mark.parametrize(("width", "depth"), [(1, 5000), (30, 1000)])
def test_many_numbers_are_compared_in_many_steps(width, depth):
    topics = [
        messages.OffsetFetchRequestTopic(name=str(n), partition_indexes=[*range(depth)])
        for n in range(width)
    ]
    assert len([*splitting.drop_repeats(messages.OffsetFetchRequest(topics=topics), 3)]) >= 30


def test_distinct_topics_are_not_examined_one_by_one():
    topics = [
        messages.OffsetFetchRequestTopic(name=str(n), partition_indexes=[0, 1]) for n in range(300)
    ]
    request = messages.OffsetFetchRequest(topics=topics)
    run_to_completion(splitting.drop_repeats(request, 3))  # This loads the schemas.
    assert calls_of(lambda: run_to_completion(splitting.drop_repeats(request, 3))) < 100


def test_topic_that_exceeds_the_cache_does_not_evict_it(monkeypatch):
    no_offsets, usual = offset_fetch._no_offsets_in(5), list(range(10))
    no_offsets(usual)
    for first in range(0, 3000, 1000):  # These are the parts of a split request.
        no_offsets(list(range(first, first + 1000)))
    monkeypatch.setattr(offset_fetch.fetches, "no_offset", lambda _: pytest.fail("encoded again"))
    assert len(no_offsets(usual)) == len(usual)
