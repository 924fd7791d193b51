"""Tests that `minikafka up` names the overrides that a restart has dropped."""

from minikafka.cli.commands.up.command import plan
from minikafka.cli.commands.up.directory import prepare_directory


def test_dropped_overrides_are_named(tmp_path, capsys):
    def start(overrides):
        shared = {"min.insync.replicas": "2"} | overrides
        prepare_directory(tmp_path, plan(2, 9092), shared, overrides)
        return capsys.readouterr().err

    assert start({"log.retention.ms": "-1", "min.insync.replicas": "1"}) == ""
    assert start({"log.retention.ms": "5"}).count("missing: min.insync.replicas. ") == 1
    # Earlier releases wrote only the settings.
    file = tmp_path / "broker-1.properties"
    file.write_text(file.read_text().partition("\n")[2])
    assert "missing: log.retention.ms. " in start({})
    assert start({}) == ""
    file.write_text("# a=b\nlog.retention.ms : 5\n")
    assert "missing: log.retention.ms. " in start({})
    file.write_text("a=\\u1")
    assert "replacing the malformed file" in start({})
