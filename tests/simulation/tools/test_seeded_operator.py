"""Runs a few seeds of the operator, and tests how it reads the doctor's advice."""

import asyncio

import pytest
from simulation.tools.seeded_operator import Run, advised_commands, run_operator

from minikafka.sim.loop import simulation
from minikafka_client import NewTopic, Producer

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(n, marks=pytest.mark.slow) for n in range(2, 8))]
)
def test_commands_and_advice_lose_no_records(seed):
    outcome = run_operator(seed)
    assert outcome.violations == []
    assert outcome.counts["records acknowledged"] > outcome.counts["records lost to faults"]


@pytest.mark.slow
def test_advice_heals_a_cluster_that_has_lost_a_last_leader():
    outcomes = (run_operator(seed, ["last copy", "factor"]) for seed in range(20))
    outcome = next(each for each in outcomes if each.counts["advice for no-leader"])
    assert (outcome.violations, outcome.counts["advice for broker-down"] > 0) == ([], True)


@pytest.mark.parametrize("is_in_sync", [False, True], ids=["unclean", "clean"])
def test_shutdown_excuses_records_only_if_it_causes_an_unclean_election(is_in_sync):
    async def write(survey):
        configs = {"unclean.leader.election.enable": True}
        await survey.admin.create_topic(NewTopic("a", assignments={0: [1]}, configs=configs))
        async with Producer(world.bootstrap()) as producer:
            for key in keys:
                await producer.send("a", bytes(15_000), key=key)

    async def play():
        await world.start()
        await run.process("write", write)
        move = "partitions reassign a -r 2 --brokers 1,2 --execute"
        await run.command(move + " --throttle 1 --no-wait" * (not is_in_sync), may_interrupt=False)
        await asyncio.sleep(1)
        await world._fault("stop", 1)
        world.finish()

    with simulation("shutdown", limit_s=100) as loop:
        run = Run(loop, ["unclean"])
        world, keys = run.world, [run.ledger.key("a", 0, n) for n in range(5)]
        loop.run_until_complete(play())
        assert (run.ledger.stored(2, ("a", 0)) == set(keys)) == is_in_sync
        assert run.ledger.excused == (set() if is_in_sync else set(keys))


@pytest.mark.parametrize(("gone", "count"), [(set(), 0), ({2}, 1), ({2, 3}, 2)])
def test_advice_is_followed_only_if_its_condition_holds(gone, count):
    remedy = (
        "First start broker 4. If a broker is permanently gone, run `minikafka cluster retire 2`. "
        "If the data of brokers 2 and 3 is permanently gone, run `minikafka partitions elect`. "
        "If you prefer, run `minikafka partitions cancel`."
    )
    lines = advised_commands(remedy, gone, is_calm=True)
    assert lines == ["cluster retire 2", "partitions elect"][:count]
