"""Tests a broker with several log directories whose controller runs the other software."""

from pathlib import Path

import pytest
from harness.brokers.broker import Software, listener_settings, target
from harness.brokers.cluster import RunningCluster

PARTITIONS = 6
KINDS = {
    "apache-decides": [Software.APACHE, target()],
    "ours-decides": [target(), Software.APACHE],
}


@pytest.mark.parametrize("kinds", KINDS.values(), ids=KINDS)
def test_partitions_of_a_failed_directory_fail_over(kinds: list[Software], tmp_path: Path) -> None:
    """Apache Kafka's controller lets the broker choose a new replica's directory and report it."""
    cluster = RunningCluster(tmp_path, software=kinds, first_id=1)
    deciding, broker = cluster.nodes
    settings = cluster.node_settings | {
        "controller.quorum.voters": deciding.as_voter,
        "replica.high.watermark.checkpoint.interval.ms": "200",
    }
    deciding.configure(settings)
    directories = [broker.directory / name for name in ("one", "two")]
    broker.configure(
        settings
        | {
            **listener_settings(broker, roles="broker"),
            "log.dirs": ",".join(map(str, directories)),
            "metadata.log.dir": str(broker.directory / "metadata"),
        }
    )
    with cluster:
        cluster.create_topic("spread", assignment=[[2, 1]] * PARTITIONS)
        lost, kept = cluster.until("all logs", lambda: logs_by_directory(directories))
        assert lost
        assert kept
        cluster.until("the directory to be blocked", lambda: block_checkpoints(directories[0]))

        def led_by_the_other() -> set[int]:
            (topic,) = cluster.metadata("spread", among=[deciding]).topics
            return {each.partition_index for each in topic.partitions if each.leader_id == 1}

        cluster.until("the failover", lambda: led_by_the_other() == lost)


def block_checkpoints(directory: Path) -> bool:
    """Block the next checkpoint with a directory. Return False while one is being written."""
    try:
        (directory / "replication-offset-checkpoint.tmp").mkdir()
    except FileExistsError:
        return False
    return True


def logs_by_directory(directories: list[Path]) -> list[set[int]] | None:
    """Return the partitions in each directory, or None until all partitions exist."""
    found = [
        {int(path.name.rsplit("-", 1)[1]) for path in directory.glob("spread-*")}
        for directory in directories
    ]
    return found if sum(map(len, found)) == PARTITIONS else None
