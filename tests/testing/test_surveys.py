"""Uses the test kit's faults to check how long CLI surveys wait and how many requests they send."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from minikafka.operations import Survey, group_lags, offsets_at
from minikafka.operations.liveness import LivenessCheck
from minikafka.testing import Cluster
from minikafka_client import LATEST, Admin, NewTopic, TopicPartition

HERE = TopicPartition("orders", 0)


@asynccontextmanager
async def hasty_survey(bootstrap: str) -> AsyncIterator[Survey]:
    async with Admin(bootstrap) as admin:
        yield Survey(admin, 0.05, LivenessCheck(lambda: Admin(bootstrap), 0.05))


async def test_survey_waits_for_a_slow_cluster() -> None:
    with Cluster(brokers=1) as cluster:
        async with hasty_survey(cluster.bootstrap) as survey:
            await survey.admin.create_topic(NewTopic("orders", 1))
            await survey.admin.alter_group_offsets("billing", {HERE: 0})
            delay = cluster.faults.delay_response
            with delay("ListOffsets", "500ms"), delay("DescribeGroups", "500ms"):
                (lag,) = await group_lags(survey, ["billing"])
            assert (lag.partitions[0].lag, survey.gaps) == (0, [])


async def test_survey_skips_an_unresponsive_broker_if_another_responds() -> None:
    with Cluster(brokers=2) as cluster:
        async with Admin(cluster.bootstrap) as admin:
            first, second = sorted((await admin.describe_cluster()).nodes)
            await admin.create_topic(NewTopic("orders", -1, -1, {}, {0: [second.node_id]}))
            await admin.list_offsets({HERE: LATEST})
        address = f"{first.host}:{first.port}"
        async with hasty_survey(address) as survey:
            with cluster.faults.delay_response("ApiVersions", "1h", node=second.node_id):
                assert await offsets_at(survey, [HERE], LATEST) == {}
    assert list(map(str, survey.gaps)) == [
        "orders-0: no response in time: broker 2 is not responding"
    ]
    assert survey.silent_brokers == {2}


async def test_offsets_of_empty_groups_are_fetched_in_one_request() -> None:
    with Cluster(brokers=1) as cluster:
        async with Admin(cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("orders", 1))
            for number in range(20):
                await admin.alter_group_offsets(f"group-{number:02}", {HERE: number})
            with cluster.faults.error("OffsetFetch", "GROUP_AUTHORIZATION_FAILED", skip=1):
                lags = await group_lags(Survey(admin, 60))
    assert [each.partitions[0].offset for each in lags] == list(range(20))
