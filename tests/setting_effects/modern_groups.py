"""Probes of the settings of share groups and streams groups that the group coordinator reads."""

import asyncio

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import streams_group_heartbeat as streams
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka_client import BrokerError, ResourceType
from setting_effects.cluster import GROUP
from setting_effects.probe import probe


async def join_share_group(cluster, member_id):
    request = ShareGroupHeartbeatRequest(
        group_id=cluster.name, member_id=member_id, subscribed_topic_names=["any"]
    )
    return await cluster.ask(request, 1)


async def join_streams_group(cluster, member_id, version=0):
    subtopology = streams.Subtopology(
        source_topics=[cluster.name],
        state_changelog_topics=[streams.TopicInfo(name=f"{cluster.name}-changelog")],
    )
    request = streams.StreamsGroupHeartbeatRequest(
        group_id=cluster.name,
        member_id=member_id,
        process_id=member_id,
        rebalance_timeout_ms=10_000,
        topology=streams.Topology(subtopologies=[subtopology]),
        active_tasks=[],
        standby_tasks=[],
        warmup_tasks=[],
    )
    return await cluster.ask(request, version)


def membership_probe(kind, join):
    async def members(cluster):
        await cluster.coordinator(GROUP)
        assert (await join(cluster, "a")).heartbeat_interval_ms == 6000
        await asyncio.sleep(7.5 - cluster.slack_s)
        assert (await join(cluster, "b")).error_code == ErrorCode.GROUP_MAX_SIZE_REACHED
        await asyncio.sleep(1 + 2 * cluster.slack_s)
        assert (await join(cluster, "b")).error_code == ErrorCode.NONE

    settings = {"heartbeat.interval.ms": 6000, "session.timeout.ms": 8000, "max.size": 1}
    return probe(
        {f"group.{kind}.{key}": value for key, value in settings.items()},
        given={f"group.{kind}.min.session.timeout.ms": 7000},
    )(members)


def interval_probe(kind, join, given):
    async def interval(cluster):
        await cluster.coordinator(GROUP)
        epoch = (await join(cluster, "a")).member_epoch
        await asyncio.sleep(2)
        assert (await join(cluster, "b")).member_epoch == epoch
        await asyncio.sleep(3.1)
        assert (await join(cluster, "c")).member_epoch > epoch

    return probe({f"group.{kind}.assignment.interval.ms": 5000}, given=given)(interval)


share_members = membership_probe("share", join_share_group)
streams_members = membership_probe("streams", join_streams_group)
share_assignment_interval = interval_probe("share", join_share_group, {})
streams_assignment_interval = interval_probe(
    "streams", join_streams_group, {"group.streams.initial.rebalance.delay.ms": 0}
)


@probe({"group.streams.initial.rebalance.delay.ms": 6000, "group.streams.num.standby.replicas": 1})
async def first_tasks_and_their_standbys(cluster):
    async def join_both():
        return [await join_streams_group(cluster, member_id) for member_id in "ab"]

    await cluster.create_topic()
    await cluster.coordinator(GROUP)
    await join_both()
    await asyncio.sleep(5.5 - cluster.slack_s)
    assert not any(each.active_tasks for each in await join_both())
    await asyncio.sleep(1 + 2 * cluster.slack_s)
    tasks = [(len(each.active_tasks), len(each.standby_tasks)) for each in await join_both()]
    assert sorted(tasks) == [(0, 1), (1, 0)]


@probe(
    {
        "group.streams.acceptable.recovery.lag": 5,
        "group.streams.task.offset.interval.ms": 30_000,
        "group.streams.rack.aware.assignment.tags": "zone",
        "group.streams.min.task.offset.interval.ms": 20_000,
        "group.streams.max.warmup.replicas": 3,
    }
)
async def task_offsets_and_client_tags(cluster):
    await cluster.coordinator(GROUP)
    response = await join_streams_group(cluster, "a", version=1)
    assert (response.acceptable_recovery_lag, response.task_offset_interval_ms) == (5, 30_000)
    assert any("[zone]" in each.status_detail for each in response.status)
    for key, value in (("task.offset.interval.ms", "19999"), ("num.warmup.replicas", "4")):
        try:
            await cluster.admin.alter_configs(ResourceType.GROUP, "g", {f"streams.{key}": value})
        except BrokerError:
            continue
        raise AssertionError(f"streams.{key}={value} was accepted")
