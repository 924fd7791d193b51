"""Tests signals and repeated exports, with real processes and pipes."""

import itertools
import os
import random
import re
import select
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest
from harness.brokers.broker import PROJECT, new_id
from harness.promises import needs, shows
from harness.tools.commands import Commands
from harness.waiting import wait_until

from minikafka.runtime.pipes import unread_bytes
from minikafka_client import blocking

GROUP = "minikafka consume {0} -g {0} -o beginning"
STORED = "minikafka consume {0} -o stored -X group.id={0} -X auto.offset.reset=earliest"
SHARE = "minikafka consume {0} --share {0} -o beginning"
SCRIPT = "minikafka.scripts kafka-console-consumer --topic {0} --group {0} --from-beginning"
WAYS = [GROUP, *(pytest.param(each, marks=pytest.mark.slow) for each in (STORED, SHARE, SCRIPT))]
UNREAD = b"committed records are still in the pipe"
VALUES = [b"%d\n" % number * 200 + b"end" for number in range(400)]


@pytest.fixture
def cli(shared_broker):
    return Commands(shared_broker.bootstrap)


@pytest.fixture
def name(cli):
    cli.run("topics", "create", topic := f"signals{new_id()}", "-p", 1)
    return topic


@contextmanager
def started(cli, line, stderr=subprocess.PIPE):
    words = [sys.executable, "-m", *line.split(), "--bootstrap-server", cli.bootstrap]
    pipe = subprocess.PIPE
    with subprocess.Popen(words, bufsize=0, stdout=pipe, stderr=stderr, cwd=PROJECT) as process:
        try:
            yield process
        finally:
            process.kill()


def write_batch(cli, name, values=VALUES):
    settings = ("-X", "batch.size=1000000", "-X", "linger.ms=60000")
    cli.run("produce", name, "-D", ";", *settings, stdin=b";".join(values))


def output_of(values):
    return b"".join(each + b"\n" for each in values)


def offsets(cli, name):
    return [each["offset"] for each in cli.json("groups", "describe", name)[0]["offsets"]]


def committed(cli, name):
    (group,) = cli.json("groups", "describe", name)
    assert not group["members"]
    return sum(each["offset"] or 0 for each in group["offsets"])


@pytest.mark.parametrize("way", WAYS)
def test_signal_keeps_the_whole_records_that_a_paused_reader_has(cli, name, way):
    write_batch(cli, name)
    with started(cli, way.format(name)) as process:
        output = process.stdout.read(9000)
        process.terminate()
        assert process.wait() == 143
        output += process.stdout.read()
        assert UNREAD in process.stderr.read()
    assert 0 < (count := committed(cli, name)) < len(VALUES)
    assert output == output_of(VALUES[:count])


@pytest.mark.parametrize("way", WAYS)
def test_part_of_a_batch_is_not_kept_if_the_reader_exits_too(cli, name, way):
    write_batch(cli, name)
    with started(cli, way.format(name)) as process:
        process.stdout.read(1)
        process.terminate()
        process.stdout.close()
        assert process.wait() in (141, 143)
        assert UNREAD not in process.stderr.read()
    assert committed(cli, name) == 0


@pytest.mark.parametrize("read_count", [1, 2])
@pytest.mark.parametrize("way", WAYS)
def test_signal_warns_of_a_backlog_that_fits_into_the_pipe(cli, name, way, read_count):
    write_batch(cli, name, [b"a", b"b"])
    with started(cli, way.format(name)) as process:
        process.stdout.read(2 * read_count)
        process.terminate()
        assert (process.wait(), UNREAD in process.stderr.read()) == (143, read_count == 1)
    assert committed(cli, name) == 2


@pytest.mark.slow
def test_signal_ends_a_command_whose_stderr_is_the_full_pipe(cli, name):
    write_batch(cli, name, [b"x" * 4095] * 100)
    with started(cli, GROUP.format(name), subprocess.STDOUT) as process:
        process.stdout.read(1)
        process.terminate()
        assert process.wait() == 143


@pytest.mark.slow
def test_signal_finishes_a_large_record(cli, name):
    write_batch(cli, name, values := [b"x\n" * 100_000] * 4)
    with started(cli, GROUP.format(name)) as process:
        output = process.stdout.read(1)
        process.terminate()
        output += process.communicate()[0]
    assert output == output_of(values[: committed(cli, name)])


@pytest.mark.slow
@pytest.mark.parametrize("way", [STORED, SHARE])
def test_time_limit_that_cuts_a_record_is_a_failure(cli, name, way):
    def run():
        with started(cli, f"{way.format(name)} --timeout {next(limits_s)}s") as process:
            return process.wait(), *process.communicate()

    limits_s = itertools.count(2, 5)
    write_batch(cli, name, [b"x" * 900_000])
    status, _, errors = wait_until(run, lambda result: result[1])
    assert (status, b"the output ends within it" in errors) == (1, True)


@needs("Linux")
@pytest.mark.parametrize(
    ("way", "status"),
    [(GROUP, 143), (GROUP, 141), (f"{GROUP} -e", 0), (STORED, 143), (f"{STORED} -e", 0)],
)
def test_the_records_that_a_reader_leaves_in_the_pipe_are_not_committed(cli, name, way, status):
    write_batch(cli, name, [b"a", b"b", b"c"])
    with started(cli, way.format(name)) as process:
        assert process.stdout.read(3) == b"a\nb"
        if is_signalled := status == 143:
            process.terminate()
        process.stdout.close()
        assert process.wait() in (status, 141 if is_signalled else status)
        assert process.stderr.read() == b""
    assert cli.run("consume", name, "-g", name, "-e").out == "b\nc\n"


@needs("Linux")
def test_a_periodic_commit_stays_before_the_pipe(cli, name):
    write_batch(cli, name, [b"a", b"b", b"c"])
    with started(cli, f"{GROUP.format(name)} -X auto.commit.interval.ms=50") as process:
        process.stdout.read(2)
        wait_until(lambda: offsets(cli, name) == [1])
        process.stdout.read(2)
        wait_until(lambda: offsets(cli, name) == [2])


@needs("Linux")
@pytest.mark.slow
@pytest.mark.parametrize("end", ["", "-e"])
def test_a_rebalance_repeats_nothing_that_a_live_pipe_holds(cli, name, end):
    write_batch(cli, name, [b"a", b"b"])
    line = f"{GROUP.format(name)} -X partition.assignment.strategy=range"
    with started(cli, f"{line} {end}") as first:
        wait_until(lambda: unread_bytes(first.stdout.fileno()) == 4)
        assert cli.run(*line.split()[1:], "-e").out == ""
        assert offsets(cli, name) == [2]


@shows("Stopping a pipeline", "Use `-c`, or stop only `consume`.")
@pytest.mark.parametrize("way", ["stop both", "stop only consume", "-c"])
def test_a_reader_that_outlives_the_command_can_skip_the_pipe(cli, name, way):
    write_batch(cli, name, [b"a", b"b"])
    with started(cli, GROUP.format(name) + " -c 1" * (way == "-c")) as process:
        handled = process.stdout.read(2)
        if way != "-c":
            process.terminate()
        process.wait()
        if way != "stop both":
            handled += process.stdout.read()
    rest = cli.run("consume", name, "-g", name, "-e").out
    assert handled.decode() + rest == ("a\n" if way == "stop both" else "a\nb\n")


class Source:
    """Changes a topic at random, and remembers the records that an export must print."""

    def __init__(self, cli, name, rng, producer):
        self.cli, self.name, self.rng, self.producer = cli, name, rng, producer
        self.partition_count, self.records, self.open = 1, {}, None

    def write(self):
        if self.open is None:
            self.producer.begin_transaction()
            self.open = {}
        partition = self.rng.randrange(self.partition_count)
        for _ in range(self.rng.choice((1, 80))):
            value = b"line\n" * self.rng.randrange(700)
            sent = self.producer.send(self.name, value, partition=partition)
            self.open[partition, sent.offset] = value

    def commit(self):
        if self.open is not None:
            self.producer.commit_transaction()
            self.records, self.open = self.records | self.open, None

    def abort(self):
        if self.open is not None:
            self.producer.abort_transaction()
            self.open = None

    def grow(self):
        self.partition_count += 1
        self.cli.run("topics", "alter", self.name, "-p", self.partition_count)
        wait_until(lambda: len(self.producer.partitions(self.name)) == self.partition_count)

    def delete(self):
        if self.records:
            partition, offset = self.rng.choice(list(self.records)[-100:])
            words = ("-p", partition, "--before", offset, "--yes")
            self.cli.run("topics", "delete-records", self.name, *words)

    def change(self, count):
        steps = self.write, self.commit, self.abort, self.grow, self.delete
        for step in self.rng.choices(steps, (7, 4, 1, 1, 2), k=count):
            step()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(int(os.environ.get("EXPORT_SEEDS", "2"))))
def test_repeated_export_prints_or_reports_every_record(cli, name, seed):
    rng, printed, lost = random.Random(seed), {}, set()
    way = f"-o stored -X group.id={name}" if seed % 2 else f"-g {name}"
    line = f"minikafka consume {name} -e {way} -f %p,%o,%s;"

    def export(change_count=0, is_signalled=False):
        with started(cli, f"{line} -X max.partition.fetch.bytes=30000") as process:
            # The export may print nothing until the open transaction ends.
            is_ready = source.open is None or select.select([process.stdout], [], [], 2)[0]
            first = process.stdout.read(1) if is_ready else b""
            source.change(change_count)
            if first and is_signalled:
                process.terminate()
            rng.choice((source.commit, source.commit, source.abort))()
            rest, errors = process.communicate()
        # A signal that arrives while the interpreter exits has its default effect.
        is_killed = process.returncode == -signal.SIGTERM
        assert is_killed or process.returncode in (0, 1, 143), errors
        *records, cut = (first + rest).split(b";")
        assert not cut
        for partition, offset, value in (each.split(b",") for each in records):
            printed[int(partition), int(offset)] = value
        losses = re.findall(rb"-(\d+): (?:skipped )?offsets (\d+) to (\d+)", errors)
        assert is_killed or (process.returncode == 1) == bool(losses), errors
        for partition, low, high in losses:
            lost.update((int(partition), offset) for offset in range(int(low), int(high) + 1))

    options = {"transactional_id": name, "linger_ms": 0, "metadata_max_age_ms": 100}
    with blocking.Producer(cli.bootstrap, **options) as producer:
        source = Source(cli, name, rng, producer)
        export()
        for _ in range(8):
            source.change(8)
            export(rng.randrange(4), rng.random() < 0.6)
    export()
    assert printed.items() <= source.records.items()
    assert not source.records.keys() - printed.keys() - lost
