"""Tests that the commands which print records survive a slow reader, and report what they miss."""

import asyncio
import errno

import pytest
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.exports import (
    ALL,
    EXPORT,
    FIRST,
    GROUP,
    REPEATED,
    SCRIPT,
    SHARE,
    consume,
    fill,
    on_one_broker,
    send,
    start_blocked,
    stop_after,
)

from minikafka.cli.commands.consume import command
from minikafka.cli.exits import ToolError
from minikafka.cli.interrupts import Interrupts
from minikafka_client import (
    Admin,
    ClientError,
    Consumer,
    NewTopic,
    Producer,
    ResourceType,
    ShareConsumer,
    TopicPartition,
)

pytestmark = pytest.mark.usefixtures("quiet")


async def delete_before(world, offset):
    async with Admin(world.bootstrap) as admin:
        await admin.delete_records({FIRST: offset})


@pytest.mark.parametrize("line", [GROUP, SHARE, SCRIPT])
@on_one_broker
async def test_slow_reader_gets_every_record_once(world, reader, line):
    await fill(world)
    task = await start_blocked(world, reader, line)
    await asyncio.sleep(400 if line == SHARE else 70)
    assert line == SHARE or len(reader.pending) <= 7
    reader.is_paused = False
    assert (await task, await consume(world, line), reader.numbers) == (0, 0, ALL)


@pytest.mark.parametrize("ending", ["signal", "signal and read", "full disk"])
@pytest.mark.parametrize("line", [GROUP, SHARE, SCRIPT])
@on_one_broker
async def test_exactly_the_written_records_are_committed(world, reader, line, ending):
    await fill(world)
    task = await start_blocked(world, reader, line)
    if ending == "full disk":
        reader.capacity = 0
    else:
        task.cancel()
    await asyncio.sleep(1)
    reader.is_paused = ending == "signal"
    await until(task.done)
    assert task.cancelled() or task.exception().errno == errno.ENOSPC
    assert reader.numbers == [], "no record begins after a signal"
    reader.is_paused, reader.capacity = False, 1000
    assert (await consume(world, line), reader.numbers) == (0, ALL)


@pytest.mark.parametrize("line", [f"{GROUP} -X", f"{SCRIPT} --command-property"])
@on_one_broker
async def test_rebalance_commits_no_blocked_record(world, reader, line):
    line += " partition.assignment.strategy=range"  # It revokes all partitions.
    await fill(world, 2)
    tasks = [await start_blocked(world, reader, line), asyncio.ensure_future(consume(world, line))]
    await asyncio.sleep(18)
    async with Admin(world.bootstrap) as admin:
        assert not any((await admin.list_group_offsets("g")).values())
    reader.is_paused = False
    assert (await asyncio.gather(*tasks), set(reader.numbers)) == ([0, 0], set(ALL))


@pytest.mark.parametrize("returns", [True, False])
@on_one_broker
async def test_lost_assignment_is_not_the_end(world, reader, returns):
    await fill(world)
    task = await start_blocked(world, reader, GROUP + " -X session.timeout.ms=6000")
    world.nodes[0].crash(power=False)
    await asyncio.sleep(15)
    reader.is_paused = False
    await asyncio.sleep(3)
    if returns:
        await world.start()
        assert (await task, set(reader.numbers)) == (0, set(ALL))
    else:
        (outcome,) = await asyncio.gather(task, return_exceptions=True)
        assert outcome == 1 or isinstance(outcome, ClientError | ToolError)


@pytest.mark.parametrize("start", [30, 45])
@pytest.mark.parametrize("line", [EXPORT, GROUP])
@on_one_broker
async def test_overtaken_export_continues_and_fails(world, reader, capfd, line, start):
    await fill(world)
    task = await start_blocked(world, reader, line)
    await send(world, range(40, 50))
    await delete_before(world, start)
    reader.is_paused = False
    assert await task == 1
    first, *_, last = sorted(set(ALL) - set(reader.numbers))
    assert reader.numbers == ALL[:first] + ALL[start:]
    assert f"t-0: skipped offsets {first} to {last}," in capfd.readouterr().err


@pytest.mark.parametrize(("count", "status"), [(15, 0), (40, 1)])
@on_one_broker
async def test_overtaken_export_succeeds_if_it_reaches_its_count(
    world, reader, capfd, count, status
):
    await fill(world)
    task = await start_blocked(world, reader, f"{EXPORT} -c {count}")
    await delete_before(world, 25)
    reader.is_paused = False
    assert (await task, "skipped offsets" in capfd.readouterr().err) == (status, True)


@on_one_broker
async def test_partitions_of_other_members_are_mentioned(world, reader, capfd):
    await fill(world, 2)
    async with Consumer(world.bootstrap, "t", group="g", start="earliest") as other:
        await until(lambda: other.assignment)
        assert (await consume(world, GROUP), len(reader.numbers)) == (0, 20)
    assert f"other members read t-{1 - reader.numbers[0]}," in capfd.readouterr().err


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@on_one_broker
async def test_export_waits_for_the_partition_of_a_dead_member(world, reader, protocol):
    await fill(world)
    # A static member does not leave its group when it closes.
    options = {"start": "earliest", "group_protocol": protocol, "group_instance_id": "dead"}
    async with Consumer(world.bootstrap, "t", group="g", **options) as other:
        await until(lambda: other.assignment)
    assert await consume(world, GROUP) == 0
    assert reader.numbers == ALL


@on_one_broker
async def test_start_outside_the_log_only_warns(world, reader, capfd):
    await fill(world)
    await delete_before(world, 30)
    for line in ("-e -o 0 -X auto.offset.reset=latest", "-e -o 99"):
        assert (await consume(world, line), reader.numbers) == (0, [])
    with pytest.raises(ClientError, match="OFFSET_OUT_OF_RANGE"):
        await consume(world, "-e -o 0 -X auto.offset.reset=error")
    assert (await consume(world, "-e -o 0"), reader.numbers) == (0, ALL[30:])
    assert "offsets 0 to 29 were already deleted" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("line", "numbers", "after_reset"),
    [
        ("-o 2", [0, 1], None),
        ("-o 2", [0, 1, 3], None),
        ("-o 2", [1], None),
        ("-o stored -X group.id=g -p 0", [0], None),
        ("-o 2", [0, 1, 3, 5], [0, 5]),
        ("-o 2", [1, 3, 5], [5]),
        ("-g g", [0], [0]),
        ("-g g", [], []),
    ],
)
@on_one_broker
async def test_reset_policy_beyond_the_end(world, reader, line, numbers, after_reset):
    """`after_reset` is what `earliest` prints, or None if the policy does not apply."""
    await fill(world, 2, numbers)
    line = f"-e {line} -X auto.offset.reset="
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {FIRST: 2})
        if after_reset is None:
            assert await consume(world, line + "error") == 0
        else:
            with pytest.raises(ClientError, match="OFFSET_OUT_OF_RANGE"):
                await consume(world, line + "error")
            reader.numbers.clear()
        assert (await admin.list_group_offsets("g"))[FIRST] == 2
    assert await consume(world, line + "earliest") == 0
    assert sorted(reader.numbers) == (after_reset or [])


@pytest.mark.parametrize("line", [EXPORT, GROUP])
@on_one_broker
async def test_topic_recreated_after_the_lookup_fails_the_export(world, reader, monkeypatch, line):
    look_up = command.Export.look_up

    async def look_up_and_recreate(survey, *rest, **options):
        export = await look_up(survey, *rest, **options)
        await survey.admin.delete_topic("t")
        await fill(world, numbers=[1, 2])
        return export

    await fill(world, numbers=[0])
    monkeypatch.setattr(command.Export, "look_up", look_up_and_recreate)
    with pytest.raises(ClientError, match=r"t: .* the topic was deleted and recreated"):
        await consume(world, line)
    assert reader.numbers == []


@on_one_broker
async def test_recreated_topic_fails_the_export(world, reader):
    await fill(world)
    task = await start_blocked(world, reader, EXPORT)
    async with Admin(world.bootstrap) as admin:
        await admin.delete_topic("t")
    await fill(world)
    reader.is_paused = False
    with pytest.raises(ClientError, match="the topic was deleted"):
        await task


@pytest.mark.parametrize("kept", [1, 30])
@simulated("1+3", {"unclean.leader.election.enable": "true", "min.insync.replicas": "1"})
async def test_truncated_log_fails_the_export(world, reader, capfd, kept):
    leader, follower, _ = (each for each in world.nodes if not each.settings.is_controller)
    await world.create([leader.settings.node_id, follower.settings.node_id])
    await send(world, ALL[:kept])
    follower.crash(power=False)
    await send(world, ALL[kept:])
    task = await start_blocked(world, reader, EXPORT)
    leader.crash(power=False)
    follower.start()
    await asyncio.sleep(20)
    reader.is_paused = False
    assert await task == 1
    assert "truncated" in capfd.readouterr().err


@pytest.mark.parametrize(("committed", "start"), [(5, 30), (5, 40), (99, 30), (99, 40)])
@pytest.mark.parametrize("line", REPEATED)
@on_one_broker
async def test_repeated_export_restarts_and_fails_once(world, reader, line, committed, start):
    await fill(world)
    await delete_before(world, start)
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {FIRST: committed})
    assert await consume(world, f"{line} -X auto.offset.reset=latest") == 0
    assert await consume(world, f"{line} -c 2") == 1
    await send(world, [40])
    assert (await consume(world, line), reader.numbers) == (0, [*ALL[start:], 40])


@pytest.mark.parametrize(
    ("way", "statuses", "numbers"),
    [("-c 1", [0, 0], [2, 3]), ("-o e@0", [1, 0], []), ("-e", [1, 0], [0, 2, 3])],
)
@pytest.mark.parametrize("group", ["-g g", "-o stored -X group.id=g"])
@simulated("1+3", {"unclean.leader.election.enable": "true", "min.insync.replicas": "1"})
async def test_job_gets_past_a_truncation_of_its_offset(
    world, reader, group, way, statuses, numbers
):
    """Even a run that ends at the committed offset must replace its leader epoch."""
    leader, follower, _ = (each for each in world.nodes if not each.settings.is_controller)
    await world.create([leader.settings.node_id, follower.settings.node_id])
    await consume(world, f"{group} -e")
    await send(world, [0])
    follower.crash(power=False)
    await send(world, [1])
    assert (await consume(world, f"{group} -e"), reader.numbers) == (0, [0, 1])
    leader.crash(power=False)
    follower.start()
    await send(world, [2, 3])
    assert [await consume(world, f"{group} {way}") for _ in statuses] == statuses
    assert reader.numbers == [0, 1, *numbers]


@pytest.mark.parametrize(
    ("line", "known", "numbers"),
    [
        *((line, FIRST, [1]) for line in REPEATED),
        *((line, TopicPartition("other", 0), [0, 1]) for line in REPEATED),
        (f"{REPEATED[0]} -o end", FIRST, []),
        (f"{REPEATED[1]} -p 1", FIRST, [1]),
    ],
)
@on_one_broker
async def test_start_of_an_uncommitted_partition(world, reader, line, known, numbers):
    await fill(world, 2, [0, 1])
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("other", 1))
        await admin.alter_group_offsets("g", {known: 1})
    assert (await consume(world, line), sorted(reader.numbers)) == (0, numbers)


@on_one_broker
async def test_sdk_reports_a_position_beyond_an_empty_log(world):
    await fill(world, numbers=[])
    async with Consumer(world.bootstrap, until="end", on_out_of_range="error") as consumer:
        consumer.assign({FIRST: 2})
        with pytest.raises(ClientError, match="OFFSET_OUT_OF_RANGE") as raised:
            await consumer.next_batch()
    assert raised.value.partitions == [FIRST]


@pytest.mark.parametrize("line", REPEATED)
@on_one_broker
async def test_count_does_not_hide_an_offset_beyond_another_log(world, reader, line):
    await fill(world, 2, range(4))
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {FIRST: 0, TopicPartition("t", 1): 3})
    assert await consume(world, f"{line} -c 1") == 1
    await send(world, range(4, 8), 2)
    assert (await consume(world, line), sorted(reader.numbers)) == (0, ALL[:8])


@on_one_broker
async def test_offset_behind_an_open_transaction_is_no_loss(world, reader):
    await fill(world, numbers=[0])
    async with Producer(world.bootstrap, transactional_id="p") as producer, producer.transaction():
        await producer.send("t", b"1")
        for level in ("read_uncommitted", "read_committed"):
            assert await consume(world, f"{REPEATED[1]} --isolation {level}") == 0
    assert reader.numbers == [0, 1]


@on_one_broker
async def test_closed_pipe_does_not_hide_a_loss(world, reader):
    await fill(world, numbers=[])
    await consume(world, REPEATED[0])
    await send(world, range(3))
    await delete_before(world, 2)
    reader.capacity, reader.error = 0, errno.EPIPE
    assert await consume(world, REPEATED[0]) == 1


@pytest.mark.parametrize("is_signalled", [False, True])
@on_one_broker
async def test_stored_commits_after_a_closed_pipe_only_with_a_signal(world, reader, is_signalled):
    async def run():
        interrupts.append(Interrupts())
        await consume(world, "-o stored -X group.id=g -X auto.offset.reset=earliest")

    await fill(world, numbers=[0])
    reader.capacity, reader.error, interrupts = 1, errno.EPIPE, []
    task = asyncio.ensure_future(run())
    await until(lambda: reader.numbers)
    if is_signalled:
        reader.on_error = lambda: task.get_loop().call_later(0.01, interrupts[0].on_signal, 2)
    await send(world, [1])
    with pytest.raises(asyncio.CancelledError if is_signalled else BrokenPipeError):
        await task
    async with Admin(world.bootstrap) as admin:
        assert await admin.list_group_offsets("g") == ({FIRST: 1} if is_signalled else {})


@pytest.mark.parametrize("ending", ["", "-c 1"])
@pytest.mark.parametrize("way", ["-g g", "-o stored -X group.id=g"])
@on_one_broker
async def test_time_limit_holds_without_a_coordinator(world, reader, way, ending):
    async def run():
        loop.call_later(20, Interrupts().on_time_limit)
        await consume(world, f"{way} {ending} -X auto.offset.reset=earliest")

    await fill(world, numbers=[0])
    loop, reader.is_paused = asyncio.get_running_loop(), True
    task, began = asyncio.ensure_future(run()), loop.time()
    await until(lambda: reader.pending)
    world.nodes[0].crash(power=False)
    reader.is_paused = False
    await asyncio.wait([task])
    assert task.cancelled()
    assert loop.time() - began < 27


@pytest.mark.parametrize("is_alive", [False, True])
@on_one_broker
async def test_time_limit_needs_a_joined_group_but_no_partitions(world, reader, is_alive):
    await fill(world, numbers=[0])
    async with Consumer(world.bootstrap, "t", group="g", group_instance_id="static") as other:
        await until(lambda: other.assignment)
        if not is_alive:
            await other.close()
        unmet = await stop_after(world, "-g g -o beginning", 15)
    assert (unmet, reader.numbers) == (None if is_alive else command.NOT_JOINED, [])


@pytest.mark.parametrize("line", ["-g g", "--share g"])
@on_one_broker
async def test_member_that_awaits_its_topic_has_joined(world, reader, line):
    assert await stop_after(world, line, 15) is None


@pytest.mark.parametrize("line", ["-g g", "--share g -o beginning"])
@simulated(1, {"offsets.topic.replication.factor": "3"})
async def test_time_limit_fails_if_the_group_has_no_coordinator(world, reader, line):
    await fill(world, numbers=[0])
    assert await stop_after(world, line, 5) == command.NOT_JOINED


@pytest.mark.parametrize(
    ("line", "numbers", "status"),
    [
        *((line, [0, 3], 1) for line in REPEATED),
        (f"{REPEATED[0]} -o beginning", [0, 3], 1),
        (f"{REPEATED[0]} -o end", [], 0),
        (f"{REPEATED[1]} -X auto.offset.reset=earliest", [0, 3], 0),
    ],
)
@on_one_broker
async def test_repeated_export_reads_a_new_topic_and_reports_deletions(
    world, reader, line, numbers, status
):
    await fill(world, numbers=[0])
    assert await consume(world, line) == 0
    await send(world, [1, 2, 3])
    await delete_before(world, 3)
    assert (await consume(world, line), reader.numbers) == (status, numbers)


@pytest.mark.parametrize(("offset", "numbers"), [(0, [1, 2]), (1, [1, 2]), (1000, [2])])
@on_one_broker
async def test_tail_from_an_offset_outside_the_log_starts_at_the_nearer_end(
    world, reader, offset, numbers
):
    await fill(world, numbers=[0, 1])
    await delete_before(world, 1)
    tail = asyncio.ensure_future(stop_after(world, f"-o {offset}", 10))
    await asyncio.sleep(5)
    await send(world, [2])
    assert (await tail, reader.numbers) == (None, numbers)


@pytest.mark.parametrize("ends", [False, True])
@on_one_broker
async def test_added_partition_is_read(world, reader, ends):
    await fill(world, 2, [0, 1])
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {FIRST: 1})
    await (consume(world, "-e -g g") if ends else stop_after(world, "-g g", 10))
    assert reader.numbers == [1]


@on_one_broker
async def test_only_the_last_delivery_of_an_unprinted_job_warns(world, reader, capfd):
    await fill(world, numbers=[0])
    async with Admin(world.bootstrap) as admin:
        await admin.alter_configs(ResourceType.GROUP, "g", {"share.delivery.count.limit": "3"})
    reader.is_paused = True
    for is_last in (False, False, True):
        await stop_after(world, SHARE, 10)
        assert ("not printed: t-0 at offset 0" in capfd.readouterr().err) == is_last
    reader.is_paused = False
    assert (await consume(world, SHARE), reader.numbers) == (0, [])


@on_one_broker
async def test_new_share_group_prints_the_committed_records_and_ends(world, reader):
    await fill(world, numbers=[0])
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"%-10000d" % 1)
        task = asyncio.ensure_future(consume(world, "-e --share g"))
        await asyncio.sleep(20)
        assert not task.done()
        await producer.abort_transaction()
    assert (await task, reader.numbers) == (0, [0])


@pytest.mark.parametrize("committed", [[], [0]])
@on_one_broker
async def test_share_group_does_not_wait_for_ever_for_a_transaction(world, reader, committed):
    await fill(world, numbers=committed)
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"%-10000d" % 1)
        with pytest.raises(ToolError, match=f"blocked t-0 at offset {len(committed)} for 15 s"):
            await consume(world, "-e --share g -X default.api.timeout.ms=15000")
        assert reader.numbers == committed
        await producer.commit_transaction()
    assert (await consume(world, "-e --share g"), reader.numbers) == (0, [*committed, 1])


@pytest.mark.parametrize("isolation", ["read_committed", "read_uncommitted"])
@on_one_broker
async def test_a_job_that_another_member_holds_is_not_blamed_on_a_transaction(
    world, reader, isolation
):
    await fill(world, numbers=[])
    async with (
        Admin(world.bootstrap) as admin,
        Producer(world.bootstrap, transactional_id="p") as producer,
    ):
        await admin.alter_configs(ResourceType.GROUP, "g", {"share.isolation.level": isolation})
        await producer.begin_transaction()
        await producer.send("t", b"held")
        if is_blocked := isolation == "read_committed":
            await producer.commit_transaction()
            await producer.begin_transaction()
            await producer.send("t", b"%-10000d" % 1)
        async with ShareConsumer(world.bootstrap, "t", group="g") as other:
            (job,) = await other.next_batch()
            task = asyncio.ensure_future(
                consume(world, "-e --share g -X default.api.timeout.ms=5000")
            )
            await asyncio.sleep(20)
            assert not task.done()
            other.accept(job)
        if is_blocked:
            with pytest.raises(ToolError, match="blocked t-0 at offset 2 for 5 s"):
                await task
        else:
            assert await task == 0
        await producer.abort_transaction()
