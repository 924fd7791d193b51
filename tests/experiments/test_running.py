"""Tests `minikafka bench run` with the fastest experiments. `make answers` runs all of them."""

import asyncio
import io
import os
import signal
import sys
import tempfile
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from harness.brokers.broker import free_port

from minikafka.cli.main import main
from minikafka.experiments.catalogue import EXPERIMENTS
from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.experiment import Environment, Options, measurement
from minikafka.experiments.lab import meters
from minikafka.experiments.lab.group import PROTOCOLS, Group
from minikafka.experiments.lab.loads import consume_bulk, produce_bulk
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster, simulate
from minikafka.experiments.lab.target import open_target
from minikafka.experiments.questions.cluster.controller import measure_controller
from minikafka.experiments.questions.producing.ordering import count_anomalies
from minikafka.experiments.results import load_results
from minikafka.experiments.runner import interrupt_on_termination, run_all, run_experiment
from minikafka.experiments.table import Row
from minikafka.testing import Cluster
from minikafka_client import BrokerError

Captured = pytest.CaptureFixture[str]


def test_simulated_transcripts_confirm_their_claims(tmp_path: Path, capsys: Captured) -> None:
    assert main(["bench", "run", "quorum", "who-assigns", "--strict", f"--results={tmp_path}"]) == 0
    assert capsys.readouterr().err.startswith("Running experiments in quick mode")
    assert len(load_results(EXPERIMENTS, tmp_path)) == 2


def test_experiment_leaves_an_existing_cluster_unchanged(
    tmp_path: Path, capsys: Captured, caplog: pytest.LogCaptureFixture
) -> None:
    with Cluster(config={"message.max.bytes": 100, "log.cleanup.policy": "compact"}) as kafka:
        kafka.create_topic("minikafka-bench-of-a-colleague")
        words = ["bench", "run", "null-keys", "-b", kafka.bootstrap, f"--results={tmp_path}"]
        with kafka.faults.error("DeleteTopics", "TOPIC_DELETION_DISABLED"):
            assert main(words) == 1
        assert "no experiment was run" in capsys.readouterr().err
        with kafka.faults.error("Produce", "TOPIC_AUTHORIZATION_FAILED"):
            assert main([*words, "--strict"]) == 1
        assert "null-keys  FAILED" in capsys.readouterr().err
        assert not list(tmp_path.iterdir())
        assert main([*words, "--strict"]) == 0
        printed = capsys.readouterr()
        assert f"--bootstrap-server {kafka.bootstrap}" in printed.out
        # The experiment provokes this error on purpose, so it must not be logged.
        assert "INVALID_RECORD" not in printed.err + caplog.text
        assert list(kafka.topics()) == ["minikafka-bench-of-a-colleague"]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux measures other processes")
@pytest.mark.parametrize(
    ("bootstrap", "later_cores", "is_busy"),
    [("127.0.0.1:1", 0, False), ("127.0.0.1:1", 100, True), (None, 0, True)],
)
def test_the_brokers_under_test_are_not_counted_as_other_programs(
    bootstrap: str | None, later_cores: int, is_busy: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Other processes work during the round, and `later_cores` stay busy after it."""
    monkeypatch.setattr(meters, "_others_cpu_s", lambda: 0)

    @measurement(Environment.ANY_CLUSTER, {})
    def load(options: Options) -> Iterator[Row]:
        monkeypatch.setattr(meters, "_others_cpu_s", lambda: 1000 + later_cores * meters.now_s())
        yield {}

    experiment = replace(EXPERIMENTS[0], measurements=[load])
    result = run_experiment(experiment, Options(bootstrap=bootstrap), lambda: None)
    assert result.was_disturbed == is_busy


async def test_failures_of_unawaited_records_raise_a_single_error(
    caplog: pytest.LogCaptureFixture,
) -> None:
    with Cluster() as kafka, kafka.faults.error("Produce", "TOPIC_AUTHORIZATION_FAILED"):
        async with (
            open_target(Options(bootstrap=kafka.bootstrap)) as target,
            target.topic(8) as topic,
        ):
            with pytest.raises(BrokerError, match="TOPIC_AUTHORIZATION_FAILED"):  # noqa: PT012  # The block's exit raises.
                async with target.producer() as producer:
                    for partition in range(8):
                        producer.post(topic, b"value", partition=partition)
    assert "failed" not in caplog.text


async def test_error_names_the_topic_that_could_not_be_deleted() -> None:
    with Cluster() as kafka, kafka.faults.error("DeleteTopics", "TOPIC_DELETION_DISABLED"):
        with pytest.raises(ExperimentError) as raised:
            async with open_target(Options(bootstrap=kafka.bootstrap)) as target, target.topic():
                pass
        (name,) = kafka.topics()
    assert f"topic {name} could not be deleted" in str(raised.value)


def test_sigterm_leaves_no_broker_and_no_data(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    pids: list[int] = []

    @measurement(Environment.ANY_CLUSTER, {})
    async def interrupted(options: Options) -> AsyncIterator[Row]:
        async with open_target(options) as target, target.topic() as topic:
            pids.extend(target.pids)
            written = await produce_bulk(target, topic, [bytes(1_000)], 1, acks=0)
            assert 1e6 == written["size_bytes"] < await target.stored_bytes(topic) < 1.1e6
            yield await consume_bulk(target, topic, written["record_count"])
            signal.raise_signal(signal.SIGTERM)
            await asyncio.Event().wait()

    experiment = replace(EXPERIMENTS[0], measurements=[interrupted])
    with pytest.raises(KeyboardInterrupt), interrupt_on_termination():
        run_all([experiment], Options(), tmp_path, io.StringIO())
    assert not list(tmp_path.iterdir())
    for pid in pids:
        with pytest.raises(ProcessLookupError):
            os.kill(pid, 0)


@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        ("run ack", 2, "there is no experiment 'ack'; choose from batching, acks"),
        ("run failures -b ADDRESS", 2, "failures must start its own brokers"),
        ("run acks -X client.id=me", 2, "--bootstrap-server"),
        ("run acks -b ADDRESS -X socket.connection.setup.timeout.ms=50", 1, "could not reach"),
        ("report", 1, "`minikafka bench run all` first"),
        ("profile -o .", 2, "is a directory"),
        ("profile idle", 2, "there is no load 'idle'"),
        ("profile --seconds 0", 2, "must be at least 1"),
    ],
)
def test_invalid_command_fails_with_an_explanation(
    words: str, code: int, message: str, tmp_path: Path, capsys: Captured
) -> None:
    words = words.replace("ADDRESS", f"127.0.0.1:{free_port()}")
    assert main(["bench", *words.split(), f"--results={tmp_path}"]) == code
    assert message in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has profiles")
def test_a_profile_shows_the_work_of_each_broker(tmp_path: Path) -> None:
    assert main(["bench", "profile", "replication", "--seconds=1", f"--results={tmp_path}"]) == 0
    graph = (tmp_path / "replication.svg").read_text()
    for box in ("broker-1:", "broker-2:", "broker-3:", "(request_receiver.py):"):
        assert box in graph


def test_the_list_names_every_experiment(capsys: Captured) -> None:
    assert main(["bench", "list"]) == 0
    assert {each.name for each in EXPERIMENTS} <= set(capsys.readouterr().out.split())


def test_simulated_group_tracks_unserved_time_and_moved_partitions() -> None:
    async def scenario(cluster: SimulatedCluster) -> None:
        group = Group(cluster, {TOPIC: 6})
        await group.form(dict.fromkeys("AB", PROTOCOLS["cooperative-sticky"]))
        await group.freeze("A", 2)
        assert await group.settle() == {"moved": 0, "idle_s": pytest.approx(3 * 2, abs=0.01)}
        await group.leave("A")
        assert (await group.settle())["moved"] == 3

    simulate(scenario)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux measures other processes")
def test_controller_is_measured_and_leaves_no_data(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    row = asyncio.run(measure_controller(1_000))
    assert all(isinstance(figure, int | float) and figure > 0 for figure in row.values())
    assert not list(tmp_path.iterdir())


def test_a_late_duplicate_is_not_counted_as_a_swap() -> None:
    assert count_anomalies([0, 3, 1, 2, 0, 5], 6) == {"swaps": 2, "duplicates": 1, "missing": 1}
