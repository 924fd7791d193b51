"""Tests that the tools which read many topics or groups need few round trips."""

import asyncio
import re

import pytest
from harness.protocol.traffic import counting_traffic
from simulation.sdk_world import SINGLE_COPY, simulated

from minikafka.cli.commands.consume import arguments, command
from minikafka.cli.exits import ToolError
from minikafka.cli.terminal import record_writer
from minikafka.doctor import examine_cluster
from minikafka.protocol.apis import ApiKey
from minikafka.scripts import configs, topics
from minikafka.scripts.consumer_groups import command as consumer_groups
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.sim import sending
from minikafka_client import (
    Acl,
    AclOperation,
    AclResourceType,
    Admin,
    Consumer,
    NewTopic,
    PermissionType,
    Producer,
    TopicPartition,
)
from minikafka_client.admin import bulk

pytestmark = pytest.mark.usefixtures("quiet")

WITH_ACLS = {
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "allow.everyone.if.no.acl.found": "true",
    **SINGLE_COPY,
}
DESCRIPTIONS = (
    "topics",
    "configs --entity-type topics",
    "configs --entity-type groups",
    "groups --all-groups --verbose",
    "groups --all-groups --members --verbose",
    "groups --all-groups --state --verbose",
)


async def populate(world, numbers):
    """Create a topic whose only record is at offset 1, and a stopped group, for each number."""
    async with Admin(world.bootstrap) as admin, Producer(world.bootstrap) as producer:
        names = [f"n{number:03}" for number in numbers]
        await asyncio.gather(*(admin.create_topic(NewTopic(name, 1, 1)) for name in names))
        await asyncio.gather(*(producer.send(name, name.encode()) for name in names * 2))
        await admin.delete_records({TopicPartition(name, 0): 1 for name in names})
        await asyncio.gather(
            *(admin.alter_group_offsets(name, {TopicPartition(name, 0): 1}) for name in names)
        )


async def allow_only(world, kind, name, *operations):
    acls = [Acl(kind, name, "User:ANONYMOUS", each, PermissionType.ALLOW) for each in operations]
    async with Admin(world.bootstrap) as admin:
        await admin.create_acls(acls)
    await asyncio.sleep(0.5)


@pytest.fixture
def describe(capfd):
    """Run a script with `--describe`, and return its status or error, its stdout and its stderr."""

    async def run(world, line):
        name, *words = line.split()
        script = {"topics": topics, "configs": configs, "groups": consumer_groups}[name]
        options = script.SYNTAX.parse([*words, "--describe", "--bootstrap-server", world.bootstrap])
        action = (configs._entity(options), None) if script is configs else ("describe",)
        try:
            status = await script._execute(options, *action)
        except ToolError as error:
            status = str(error)
        return status, *capfd.readouterr()

    return run


@pytest.fixture
def export(capfd, monkeypatch):
    async def without_thread(write):
        write()

    async def run(world, line):
        words = ["--regex", "n.*", "-e", *line.split(), "-b", world.bootstrap]
        status = await command._Consumption(arguments.parser().parse_args(words)).run()
        return status, *capfd.readouterr()

    monkeypatch.setattr(record_writer, "wait_in_thread", without_thread)
    return run


async def check_growth(world, run, lines, max_round_trips):
    """Run each command line with 20 and then with 200 topics and groups."""
    smaller = {}
    for added in (range(20), range(20, 200)):
        await populate(world, added)
        for line in lines:
            with counting_traffic(world) as traffic:
                status, *output = await run(world, line.format(added.stop))
            assert status == 0, line
            assert len(set(re.findall(r"\bn\d{3}\b", "".join(output)))) == added.stop, line
            before = smaller.setdefault(line, traffic)
            assert traffic.round_trips <= min(before.round_trips + 2, max_round_trips), line
            assert traffic.received_bytes <= 10 * before.received_bytes, line
            assert traffic.sent_bytes <= 10 * before.sent_bytes, line


@simulated(1)
async def test_only_sequential_requests_count_as_round_trips(world):
    async with Admin(world.bootstrap) as admin:
        await admin.describe_cluster()
        with counting_traffic(world) as serial:
            for _ in range(5):
                await admin.describe_cluster()
        with counting_traffic(world) as overlapped:
            await asyncio.gather(*(admin.describe_cluster() for _ in range(5)))
    assert (serial.round_trips, overlapped.round_trips) == (5, 1)
    assert serial.received_bytes == overlapped.received_bytes > 0


@pytest.mark.slow
@simulated(1)
async def test_describing_ten_times_as_much_takes_no_more_round_trips(world, describe):
    await check_growth(world, describe, DESCRIPTIONS, 13)


@pytest.mark.slow
@simulated(1)
async def test_exporting_ten_times_as_many_topics_takes_no_more_round_trips(world, export):
    await check_growth(world, export, ("", "-o -1", "-o 0", "-o beginning -g new{}"), 44)


@simulated(1)
async def test_the_time_limit_of_one_group_does_not_apply_to_all(world, describe, monkeypatch):
    await populate(world, range(40))
    expected = await describe(world, line := "groups --all-groups --timeout 3000")
    monkeypatch.setattr(sending, "WINDOW_BYTES", 100)  # Otherwise a response is a single packet.
    with counting_traffic(world, round_trip_s=0.01, bytes_per_s=1500) as traffic:
        assert await describe(world, line) == expected
    assert traffic.requests[ApiKey.OFFSET_FETCH] == 1


@simulated("1+3", WITH_ACLS)
async def test_failures_are_printed_as_with_separate_requests(world, describe, monkeypatch):
    async def fail(admin, node_id, request, response, at_most=None):
        return response()

    async def compared(line):
        with monkeypatch.context() as patch:
            patch.setattr(bulk, "_try_ask", fail)
            expected = await describe(world, line)
        assert await describe(world, line) == expected
        return expected

    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("__consumer_offsets", assignments={0: [1]}))
        await populate(world, range(5))
        await world.create([1], [3])
        await admin.alter_group_offsets("n001", {TopicPartition("t", 0): 0})
    await allow_only(world, AclResourceType.TOPIC, "n002", AclOperation.DESCRIBE)
    world.nodes[3].crash(power=False)
    async with (
        Consumer(world.bootstrap, "t", group="a", group_protocol="classic") as classic,
        Consumer(world.bootstrap, "t", group="b", group_protocol="consumer") as modern,
    ):
        await asyncio.gather(classic.next_batch(15_000), modern.next_batch(15_000))
        (status, out, _), _, _, offsets, *_ = [await compared(each) for each in DESCRIPTIONS]
    assert (status, "Topic: n001" in out, "n003" in out) == (1, True, False)
    assert offsets[2].count("WARN t-1: no leader") == 3
    await allow_only(world, AclResourceType.GROUP, "n002", AclOperation.DESCRIBE_CONFIGS)
    assert "GroupAuthorizationException" in (await compared("groups --all-groups"))[1]
    assert "n001x not found" in (await compared("groups --group n001 --group n001x"))[1]


@simulated("1+3", SINGLE_COPY)
async def test_all_groups_wait_together_for_an_unreachable_leader(world, describe):
    await world.create([1], [3])
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("__consumer_offsets", assignments={0: [1]}))
        for name in "abc":
            await admin.alter_group_offsets(name, {TopicPartition("t", 1): 0})
    world.shape(world.nodes[3].host, latency_s=1000)
    async with asyncio.timeout(50):  # One lookup waits for 30 virtual seconds.
        _, out, err = await describe(world, "groups --group a --group b --group c")
    assert out.count("LOG-END-OFFSET") == err.count("WARN t-1: timed out: broker 3") == 3


async def doctor(world, offsets, partition_count=1, **link):
    """Examine a stopped group at each of the offsets in `t`."""
    async with Admin(world.bootstrap) as admin:
        for offset in offsets:
            committed = {TopicPartition("t", each): offset for each in range(partition_count)}
            await admin.alter_group_offsets(f"at{offset}", committed)
        with counting_traffic(world, **link) as traffic:
            report = await examine_cluster(admin, watch_s=0)
    (finding,) = (each for each in report.notes if each.code == "no-members")
    return report, finding, traffic


@simulated(1, WITH_ACLS)
async def test_the_doctor_reads_a_log_once_or_says_that_it_cannot(world):
    await world.create([world.nodes[0].settings.node_id])
    async with Producer(world.bootstrap, transactional_id="import") as producer:
        for end in (producer.commit_transaction, producer.abort_transaction):
            await producer.begin_transaction()
            await producer.send_many("t", [b"x"] * 10)
            await end()
    _, finding, traffic = await doctor(world, [*range(10), 11])
    assert finding.subjects == tuple(f"at{each}" for each in range(10))
    assert "could not read" not in finding.problem
    assert traffic.requests[ApiKey.FETCH] == 3
    await allow_only(world, AclResourceType.TOPIC, "t", AclOperation.DESCRIBE)
    _, finding, _ = await doctor(world, [])
    assert "at11" in finding.subjects
    assert "could not read partition t-0 (it needs the Read permission" in finding.problem


@simulated(1)
async def test_slow_reads_do_not_fail_the_doctors_other_checks(world):
    await world.create(*[[world.nodes[0].settings.node_id]] * 4)
    async with Producer(world.bootstrap) as producer:
        for number in range(8):
            await producer.send("t", bytes(500_000), partition=number % 4)
    near, _, _ = await doctor(world, [0], 4)
    far, finding, _ = await doctor(world, [], bytes_per_s=100_000)
    assert (far.findings, far.unseen) == (near.findings, near.unseen)
    assert "could not read" in finding.problem
