"""The work on a lag exporter's OffsetFetch, which names every partition of the cluster."""

import pytest
from harness.work import calls_of

from minikafka.protocol.messages import offset_fetch as messages
from minikafka.protocol.schema import fields_of
from minikafka.runtime.slices import run_to_completion
from minikafka.server.dispatch.splitting import drop_repeats, split


def request_for(*lists):
    topics = [messages.OffsetFetchRequestTopic(name="t", partition_indexes=each) for each in lists]
    return messages.OffsetFetchRequest(topics=topics)


@pytest.mark.parametrize("lists", [[[1, 2] * 50], [[1, 2]] * 50])
def test_only_the_first_repeats_of_a_partition_are_kept(lists):
    run_to_completion(drop_repeats(request := request_for(*lists), 3))
    assert [index for each in request.topics for index in each.partition_indexes] == [1, 2] * 5


def test_distinct_partitions_are_not_examined_one_by_one():
    request = request_for([*range(900)])

    def prepare():
        run_to_completion(drop_repeats(request, 3))
        assert len([*split(request, 3)]) == 1

    prepare()  # This loads the schemas.
    assert calls_of(prepare) < 100


def test_partitions_of_all_response_versions_are_interchangeable():
    old, new = messages.OffsetFetchResponsePartition, messages.OffsetFetchResponsePartitions
    assert {each.name for each in fields_of(old)} == {each.name for each in fields_of(new)}
