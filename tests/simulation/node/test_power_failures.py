"""A node needs no operator after a power failure during its first start, or after a new topic."""

import asyncio
from itertools import count

import pytest
from simulation.node.test_descriptor_shortage import start

from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR, SECOND_LOG_DIR, BrokerNode
from minikafka_client import Admin, NewTopic, Producer

pytestmark = pytest.mark.usefixtures("quiet")

TWO = {"log.dirs": f"{LOG_DIR},{SECOND_LOG_DIR}"}
LAYOUTS = {
    "one": {},
    "two": TWO,
    "separate": {"metadata.log.dir": "/new/metadata"},
    "two and separate": TWO | {"metadata.log.dir": "/new/metadata"},
    "in the second": TWO | {"metadata.log.dir": SECOND_LOG_DIR},
}
DYNAMIC = {
    "node.id": "1",
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.bootstrap.servers": "broker:9093",
}
LOG = f"{LOG_DIR}/t-0"
FIRST = f"{0:020}.log"


def run(scenario, settings, seed=0):
    with simulation(f"power failures {seed}") as loop:
        return loop.run_until_complete(scenario(BrokerNode(loop, "broker", settings)))


async def write(node, topic="t"):
    assert node.failure is None
    async with Producer(node.address) as producer:
        return (await producer.send(topic, b"x")).offset


def cut_each_operation(settings, loss):
    async def scenario(node):
        node.disk.loss = loss
        node.disk.crash_at(operation, power=True, moment="after")
        await start(node)
        if node.is_serving:
            return False
        await start(node)
        assert await write(node) == 0
        assert len(node.broker._log_directories.online_directory_ids()) == len(node.log_dirs)
        return True

    for operation in count(1):
        if not run(scenario, settings, operation):
            assert operation > 20
            return


def test_the_first_start_can_be_cut_at_any_operation():
    cut_each_operation(LAYOUTS["two and separate"], "lose")


@pytest.mark.slow
@pytest.mark.parametrize("quorum", [{}, DYNAMIC], ids=["static", "dynamic"])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_first_start_can_be_cut_in_any_layout(layout, quorum):
    cut_each_operation(LAYOUTS[layout] | quorum, "mixed")


@pytest.mark.parametrize("path", ["/new/metadata", LOG_DIR])
def test_a_disk_that_is_not_mounted_is_refused(path):
    async def scenario(node):
        await start(node)
        await write(node)
        node.crash(power=False)
        disk = node.disk.mount()
        disk.rename(path, "/unmounted")
        disk.mkdir(path)
        await start(node)
        assert "Check that the disk is mounted" in str(node.failure)
        assert not node.disk.mount().exists(f"{path}/meta.properties")

    run(scenario, LAYOUTS["separate"])


def strays_after(change, settings=None):
    """Cut the power after creating a topic, call `change`, and return the strays of the restart."""

    async def scenario(node):
        await start(node)
        async with Admin(node.address) as admin:
            await admin.create_topic(NewTopic("t", 1))
        await asyncio.sleep(1)
        disk = node.disk.mount()
        disk.fsync_dir_now(LOG_DIR)
        disk.sync_paths_now([f"{LOG}/{FIRST}"])
        node.disk.loss = "lose"
        node.crash(power=True)
        change(node.disk.mount(), node.disk)
        await start(node)
        if not (strays := [name for name in node.disk.mount().listdir(LOG_DIR) if "stray" in name]):
            assert await write(node) == 0
        assert node.is_serving
        return strays

    return run(scenario, settings or {})


@pytest.mark.parametrize("preallocate", ["false", "true"])
def test_an_unused_log_that_has_lost_its_topic_id_is_deleted(preallocate):
    settings = {"log.preallocate": preallocate, "log.segment.bytes": str(2 << 20)}
    assert not strays_after(lambda disk, device: None, settings)


def test_a_large_segment_is_set_aside_although_it_is_blank():
    settings = {"log.preallocate": "true", "log.segment.bytes": str(5 << 20)}
    assert strays_after(lambda disk, device: None, settings)


@pytest.mark.parametrize(
    ("name", "content"),
    [
        (FIRST, bytes(2 << 20) + b"x" + bytes(1 << 20)),
        (f"{FIRST}.swap", b"x"),
        (f"{FIRST}.deleted", b"x"),
        (f"{0:020}.17.cut", b"x"),
        (f"{7:020}.log", b""),
        ("notes", b"x"),
        ("partition.metadata", b"version: 0\ntopic_id: 4L6g3nShT-eMCtK--X86sw"),
        ("../recovery-point-offset-checkpoint", b"0\n1\nt 0 5\n"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_log_with_any_trace_of_use_is_kept(name, content):
    path = f"{LOG}/{name}".replace("t-0/../", "")
    assert strays_after(lambda disk, device: disk.replace(path, content))


def test_a_log_that_cannot_be_examined_is_kept():
    assert strays_after(lambda disk, device: device.fail("open", f"{LOG}/{FIRST}"))


@pytest.mark.parametrize("file", [f"t-0/{FIRST}", "__cluster_metadata-0/0000000000"])
def test_flush_that_fails_as_the_node_stops_leaves_no_marker(file):
    async def scenario(node):
        await start(node)
        assert [await write(node), await write(node)] == [0, 1]
        close = node.broker.quorum._log.close

        def close_on_failing_disk():
            node.disk.fail("fsync", f"{LOG_DIR}/{file}")
            return close()

        node.broker.quorum._log.close = close_on_failing_disk
        node.stop()
        await node.down.wait()
        assert node.disk.has_failed_fsync
        assert not node.has_shutdown_marker(LOG_DIR)

    run(scenario, {"log.flush.interval.messages": str(2**63 - 1)})  # The stop has data to flush.
