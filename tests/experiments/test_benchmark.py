"""Tests plain `minikafka bench`: its results, its verification of records, and its cleanup."""

import asyncio
import json
import math
import signal
import subprocess
import sys
from collections import Counter

import pytest
from harness.waiting import wait_until

from minikafka.cli.main import main
from minikafka.experiments.benchmark import LoadResult, Plan, limit_warnings
from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.experiment import Options
from minikafka.experiments.lab.background import uninterrupted
from minikafka.experiments.lab.loads import end_to_end_at_rate, verify_records
from minikafka.experiments.lab.target import open_target
from minikafka.testing import Cluster

COMMAND = [sys.executable, "-m", "minikafka", "bench"]


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as running:
        yield running


def test_one_and_three_local_brokers_are_measured_and_removed(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    report = json.loads(subprocess.check_output([*COMMAND, "--seconds=0.05", "--json"]))
    results = report["results"]
    assert [(each["brokers"], each["replicas"], each["load"]) for each in results] == [
        (count, count, load) for count in (1, 3) for load in ("produce", "consume", "paced")
    ]
    for each in results:
        assert each["records_per_s"] == pytest.approx(1_000 * each["mb_per_s"])
        assert bool(each["broker_cores"]) == (sys.platform == "linux")
    assert 0 < results[-1]["p50_ms"] <= results[-1]["p99_ms"]
    assert report["verified_records"] > 2_000
    assert not list(tmp_path.iterdir())


def test_an_existing_cluster_keeps_no_topic_after_success_or_failure(cluster, capfd):
    words = ["bench", "-b", cluster.bootstrap, "-X", "client.id=mine", "--seconds=0.05"]
    assert main(words) == 0
    assert "Verified that all" in capfd.readouterr().out
    with cluster.faults.error("Produce", "TOPIC_AUTHORIZATION_FAILED", client="mine"):
        assert main(words) == 1
    printed = capfd.readouterr()
    assert (printed.out, cluster.topics()) == ("", {})
    assert "TOPIC_AUTHORIZATION_FAILED" in printed.err


@pytest.mark.parametrize("acks", ["all", "1", "0"])
def test_the_producers_settings_apply_and_are_reported(cluster, capfd, acks):
    settings = {"linger.ms": "200", "acks": acks, "buffer.memory": "4000000"}
    words = [f"-X{key}={value}" for key, value in settings.items()]
    assert (
        main(["bench", "-b", cluster.bootstrap, "--seconds=0.4", "--rate=100", "--json", *words])
        == 0
    )
    report = json.loads(capfd.readouterr().out)
    assert report["producer_settings"] == settings
    assert report["results"][-1]["p99_ms"] > 190


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("-X lingr.ms=5", "did you mean linger.ms?"),
        ("-X fetch.min.bytes=5", "does not support this setting"),
        ("-X linger.ms=-1", "linger.ms"),
        ("-X linger.ms=nan", "linger.ms"),
        ("-X linger.ms=3000", "increase --seconds"),
        ("-X max.block.ms=5", "does not support this setting"),
        ("-X buffer.memory=100", "at least 2024"),
        ("-X max.request.size=1000", "at least 2024"),
        ("-X compression.type=zip", "zip"),
        ("-X acks=1 -X enable.idempotence=true", "idempotence needs"),
        ("run batching -X linger.ms=5", "chooses its own producer settings"),
    ],
)
def test_an_unusable_setting_is_refused_before_a_broker_starts(words, reason, capfd):
    assert main(["bench", *words.split()]) == 2
    printed = capfd.readouterr().err
    assert reason in printed
    assert "Starting" not in printed


@pytest.mark.parametrize("action", [[], ["run", "batching"]])
def test_the_ignored_settings_of_a_file_are_named(cluster, tmp_path, capfd, action):
    (path := tmp_path / "client.properties").write_text(
        "client.id=mine\nlinger.ms=2000\nfetch.min.bytes=9\nretries=3\n"
    )
    # This ends the command before its load, and shows that it has applied the client id.
    with cluster.faults.error("DeleteTopics", "TOPIC_DELETION_DISABLED", client="mine"):
        assert main(["bench", "-b", cluster.bootstrap, "-F", str(path), *action]) == 1
    printed = capfd.readouterr().err
    assert f"ignores these in {path}: linger.ms, fetch.min.bytes. To measure" in printed
    assert "retries is ignored" in printed


def test_a_signal_does_not_abandon_the_deletion_of_the_topic(cluster):
    # The first request only checks that the cluster allows deletions.
    fault = cluster.faults.error("DeleteTopics", "NOT_CONTROLLER", skip=1)
    with subprocess.Popen([*COMMAND, "-b", cluster.bootstrap]) as process, fault:
        wait_until(lambda: fault.hits)
        process.terminate()
    assert (process.returncode, cluster.topics()) == (128 + signal.SIGTERM, {})


async def test_cleanup_that_hangs_after_a_cancellation_is_given_up():
    async def hang():
        task.cancel()
        await asyncio.Event().wait()

    task = asyncio.create_task(uninterrupted(hang(), 0.01))
    with pytest.raises(TimeoutError):
        await task


async def test_a_duplicate_does_not_hide_a_lost_record(cluster):
    async with open_target(Options(bootstrap=cluster.bootstrap)) as target, target.topic() as topic:
        async with target.producer() as producer:
            await producer.send_many(topic, [b"a", b"a", b"c"])
        with pytest.raises(ExperimentError, match="1 did not arrive; 1 records were duplicated"):
            await verify_records(target, topic, Counter(map(hash, [b"a", b"b", b"c"])))


async def test_latency_includes_the_way_to_the_consumer(cluster):
    async with open_target(Options(bootstrap=cluster.bootstrap)) as target, target.topic() as topic:
        with cluster.faults.delay_response("Fetch", 0.1):
            figures = await end_to_end_at_rate(target, topic, 100, 200, 0.05)
    assert figures["p50_ms"] > 90


@pytest.mark.parametrize(
    ("load", "rate", "broker_cores", "client_cores", "expected"),
    [
        ("produce", 9_000, 0.9, 0.4, None),
        ("produce", 9_000, math.nan, 0.9, "generator was the limit"),
        ("produce", 9_000, 0.2, 0.5, "generator was the limit"),
        ("produce", 9_000, 1.3, 0.6, "all cores"),
        ("consume", 100, 0.2, 0.1, "rounds were so small"),
        ("paced", 990, 0.2, 0.5, None),
        ("paced", 500, 0.9, 0.3, "were not reached"),
    ],
)
def test_warning_names_what_limited_a_load(load, rate, broker_cores, client_cores, expected):
    result = LoadResult(3, 3, load, rate, 1, 1, 1, broker_cores, client_cores, size_mb=rate / 100)
    warnings = "".join(limit_warnings([result], Plan(100, 1_000, 1), core_count=2))
    assert expected in warnings if expected else not warnings


@pytest.mark.parametrize("word", ["--rate=0", "--record-size=7", "--seconds=nan", "-Xclient.id=a"])
def test_invalid_option_is_a_usage_error(word, capsys):
    assert main(["bench", word]) == 2
    assert capsys.readouterr().err.startswith(f"minikafka bench: {word[:2]}")
