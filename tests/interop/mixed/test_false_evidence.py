"""An entry of /etc/fstab and a `broker-epoch` file stop no voter beside Kafka's controllers."""

from pathlib import Path

from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.hosts.fstab import with_fstab

from minikafka.server.node.formatting.broker_epoch import BROKER_EPOCH_FILE


def test_voter_joins_kafkas_controllers_despite_false_evidence(tmp_path: Path) -> None:
    kinds = [Software.APACHE, Software.APACHE, Software.MINIKAFKA]
    with RunningCluster(tmp_path, software=kinds) as cluster:
        cluster.create_topic("kept")
        node = cluster.nodes[-1]
        (fstab := tmp_path / "fstab").write_text(f"LABEL=data {node.log_dir} ext4 nofail 0 2\n")
        node.launcher = with_fstab(fstab)
        node.kill()
        assert not (node.log_dir / BROKER_EPOCH_FILE).exists()
        (node.log_dir / BROKER_EPOCH_FILE).write_text("1000000\n")
        node.start()
        node.stop()
        node.log_dir.rename(tmp_path / "replaced")
        node.start()
        cluster.until("the copy of the topic", (node.log_dir / "kept-0").exists)
