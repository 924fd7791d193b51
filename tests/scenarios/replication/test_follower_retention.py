"""A follower that deletes segments before its leader does must not attract their consumers."""

from harness.brokers.replicated import World, run_scenario
from scenarios.replication.replication_scenarios import fetch, start_cluster, wait_until_caught_up

from minikafka.server.settings.broker import BrokerSettings


def test_leader_learns_of_a_quiet_followers_new_log_start() -> None:
    async def scenario(world: World) -> None:
        follower = world.nodes[2]
        often = {"log.retention.check.interval.ms": "5000", "log.initial.task.delay.ms": "0"}
        follower.settings = BrokerSettings.parse({**follower.settings.originals, **often})
        await start_cluster(world, segment_bytes="1048576", retention_bytes="1")
        for _ in range(3):
            await world.produce(1, bytes(600_000))
        await wait_until_caught_up(world)
        assert (await fetch(world, 1, 0, rack="r2")).preferred_read_replica == 2
        await world.until(lambda: follower.partition().log.log_start_offset > 0, within_s=60)
        assert (await fetch(world, 2, 0, rack="r2")).preferred_read_replica == 1
        await world.until(lambda: world.nodes[1].partition().followers[2].log_start_offset > 0, 1)
        answer = await fetch(world, 1, 0, rack="r2")
        assert (answer.preferred_read_replica, len(answer.records) > 600_000) == (-1, True)

    run_scenario(scenario, 0)
