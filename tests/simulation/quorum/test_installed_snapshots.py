"""Tests how a node's own metadata snapshots interact with one that it fetches from the leader."""

import asyncio

from simulation.quorum.quorum_scripts import raft, run_script, until

from minikafka.server.raft_core.snapshots import SUFFIX, parse_snapshot_name
from minikafka.sim.mount import Mount

SNAPSHOT_BYTES = 10_000
SETTINGS = {
    "metadata.log.max.record.bytes.between.snapshots": str(SNAPSHOT_BYTES),
    "metadata.max.retention.bytes": "1",
    "metadata.max.idle.interval.ms": "0",
}


async def fill(script):
    """Commit enough bytes for a snapshot, and wait until the leader has written it."""
    leader = await script.elect()
    log = raft(leader)._log
    end_offset = log.log_end_offset
    script.write_on(leader, "k", f"{end_offset}".ljust(SNAPSHOT_BYTES, "x"))
    await until("the leader's snapshot", lambda: (log.latest_snapshot or (0, 0))[0] > end_offset)


async def make_the_observer_install_a_snapshot(script):
    network, log = script.loop.network, raft(script.observer)._log
    links = [(script.observer.machine.name, voter.machine.name) for voter in script.voters]
    for link in links:
        network.cut(*link)
    for _ in range(2):  # The response to a waiting fetch can still deliver the first batch.
        await fill(script)
    start_offset = raft(script.leader())._log.log_start_offset
    for link in links:
        network.heal(*link)
    await until("the installation", lambda: log.log_start_offset >= start_offset)


def test_a_node_finishes_its_own_snapshot_while_it_installs_the_leaders(monkeypatch, caplog):
    """The node's retention then sees a snapshot file whose offset its log has not reached."""

    async def scenario(script):
        script.start()
        await script.settle()
        log = raft(script.observer)._log
        is_writing, has_fetched = asyncio.Event(), asyncio.Event()
        replace, fsync_dir = Mount.replace_atomically, Mount.fsync_dir

        async def replace_slowly(disk, path, data):
            if disk is log.disk and path.endswith(SUFFIX):
                is_writing.set()
                await has_fetched.wait()
            await replace(disk, path, data)

        async def fsync_dir_slowly(disk, path):
            found = filter(None, map(parse_snapshot_name, disk.listdir(path)))
            if disk is log.disk and any(offset > log.log_end_offset for offset, _ in found):
                has_fetched.set()
                await asyncio.wait([raft(script.observer)._snapshots._writing])
            await fsync_dir(disk, path)

        monkeypatch.setattr(Mount, "replace_atomically", replace_slowly)
        monkeypatch.setattr(Mount, "fsync_dir", fsync_dir_slowly)
        await fill(script)
        await until("the observer's own snapshot", is_writing.is_set)
        await make_the_observer_install_a_snapshot(script)
        assert has_fetched.is_set()
        await script.settle()

    run_script(scenario, SETTINGS, voters=1, has_observer=True)
    assert "metadata snapshot failed" not in caplog.text


def test_the_bytes_for_the_next_snapshot_are_counted_from_an_installed_one():
    async def scenario(script):
        script.start()
        await script.settle()
        log = raft(script.observer)._log
        await fill(script)
        await until("the observer's own snapshot", lambda: log.latest_snapshot)
        await make_the_observer_install_a_snapshot(script)
        installed = log.latest_snapshot
        await script.settle()
        assert log.latest_snapshot == installed
        await fill(script)
        await until("the next snapshot", lambda: log.latest_snapshot > installed)

    run_script(scenario, SETTINGS, voters=1, has_observer=True)
