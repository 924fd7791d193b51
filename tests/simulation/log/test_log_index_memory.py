"""`minikafka.log.index.memory.bytes` limits the index entries that a broker keeps in memory."""

import pytest
from simulation.damage_world import VALUES, run

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize(("limit", "is_written"), [("0", True), ("2097152", False)])
def test_entries_beyond_the_limit_go_to_the_index_file(limit, is_written):
    async def scenario(world, only):
        index = world.segment(only, 0).replace(".log", ".index")
        assert world.nodes[only].disk.mount().exists(index) == is_written
        assert await world.read(start=7) == VALUES[7:]

    settings = {"minikafka.log.index.memory.bytes": limit}
    run(scenario, settings, {"internal.segment.bytes": "1000000"}, topology="1")
