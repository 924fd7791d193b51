"""A few random deployments keep the SDK's promises. `make search` replaces their seeds."""

from dataclasses import replace

import pytest
from property.sdk_deployments.deployment import run_plan
from property.sdk_deployments.instances import Instance
from property.sdk_deployments.plans import draw_plan
from property.sdk_programs.program import BrokenPromise

from minikafka_client.consumer.topics import TopicTracker
from minikafka_client.group.classic import ClassicMembership
from minikafka_client.group_coordinator import GroupCoordinator

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize(
    "seed",
    [
        0,
        1,
        *(
            pytest.param(each, marks=pytest.mark.slow)
            for each in [*range(2, 8), 9257, 249250291, 329826029]
        ),
    ],
)
def test_a_random_deployment(seed):
    run_plan(draw_plan(seed))


def stay_connected_after_a_timeout(self, original=GroupCoordinator.disconnect):
    if self._node is not None:
        original(self)


def claim_revoked_partitions(self, assignor, original=ClassicMembership._protocol):
    return original(self, replace(assignor, cooperative=False))


async def trust_inherited_assignment(_, inherited):
    return inherited


async def forget_start_offsets(self, deadline, original=TopicTracker.start):
    await original(self, deadline)
    self._added_topics, self._may_inherit = set(), False


@pytest.mark.parametrize(
    ("bug", "plan", "complaint"),
    [
        (
            (ClassicMembership, "_protocol", claim_revoked_partitions),
            draw_plan(21).only([1]),
            r"has the owners \[\]",
        ),
        (
            (ClassicMembership, "_check_inherited", trust_inherited_assignment),
            draw_plan(5).only([4]),
            "of a foreign topic",
        ),
        ((TopicTracker, "start", forget_start_offsets), draw_plan(149).only([5]), "was skipped"),
        (
            (GroupCoordinator, "disconnect", stay_connected_after_a_timeout),
            draw_plan(146740297)._replace(seed=0),  # The bug shows in most timings of this plan.
            "received at",
        ),
    ],
    ids=["claims", "inherited assignment", "start offsets", "abandoned join"],
)
def test_a_planted_bug_is_found(bug, plan, complaint, monkeypatch):
    run_plan(plan)
    monkeypatch.setattr(*bug)
    with pytest.raises(BrokenPromise, match=complaint):
        run_plan(plan)


def test_a_crash_excuses_no_repeat_of_a_committed_record(monkeypatch):
    plan, crash = draw_plan(3).only([0]), Instance.crash
    fetch_offsets = GroupCoordinator.fetch_offsets

    async def resume_one_record_early(*arguments, **options):
        offsets, failures = await fetch_offsets(*arguments, **options)
        return {key: at._replace(offset=at.offset - 1) for key, at in offsets.items()}, failures

    def plant_and_crash(instance, *, power):
        monkeypatch.setattr(GroupCoordinator, "fetch_offsets", resume_one_record_early)
        crash(instance, power=power)

    run_plan(plan)
    monkeypatch.setattr(Instance, "crash", plant_and_crash)
    with pytest.raises(BrokenPromise, match="committed at"):
        run_plan(plan)


def test_a_seed_repeats_its_deployment():
    plan = draw_plan(4).only([0, 1])
    assert run_plan(plan) == run_plan(plan)
