"""Tests the schema registry with franz-go's client, and with Apache Kafka as its store."""

import subprocess

from harness.brokers.broker import RunningBroker, Software
from harness.schemas.registry_process import RunningRegistry, registering
from harness.schemas.registry_requests import record
from harness.third_party import go
from harness.tools.commands import Commands
from harness.waiting import wait_until


def test_franz_go_uses_the_registry(broker, tmp_path):
    with RunningRegistry(broker.bootstrap, tmp_path / "output") as registry:
        command = [*go.command("registry"), f"url={registry.url}"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, '{"event":"done"}\n'), done.stderr


def test_two_registries_on_apache_kafka_give_no_id_twice(tmp_path):
    settings = {
        "producer.id.expiration.ms": "1000",
        "producer.id.expiration.check.interval.ms": "100",
    }
    with (
        RunningBroker(tmp_path / "broker", settings, Software.APACHE) as broker,
        RunningRegistry(broker.bootstrap, tmp_path / "one") as one,
        RunningRegistry(broker.bootstrap, tmp_path / "other") as other,
    ):
        with registering([one, other]) as wait_for_progress:
            one.kill()
            one.start()
            wait_for_progress()
            # Kafka recovers the sequence number from its log, unless the producer has expired.
            broker.kill()
            broker.start()
        highest = one.get("/schemas/ids/1?fetchMaxId=true")["maxId"]
        Commands(broker.bootstrap).run("topics", "delete", "_schemas", "--yes")
        wait_until(lambda: one.get("/subjects") == [])
        assert one.register("new", record("New")) == highest + 1
        assert other.get("/subjects") == ["new"]
