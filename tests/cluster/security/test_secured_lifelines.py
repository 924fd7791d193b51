"""A kill reaches the controller through TLS and SASL, long before the session expires."""

from pathlib import Path

import pytest
from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.security.certificates import Identity
from harness.waiting import wait_until

from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.sim.cluster.topologies import sasl_plain_settings

pytestmark = pytest.mark.own_broker

SETTINGS = sasl_plain_settings("CONTROLLER", (), own_login=("node", "secret")) | {
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "connections.max.reauth.ms": "2000",
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "super.users": "User:node;User:ANONYMOUS",
    "ssl.keystore.type": "PEM",
    "ssl.truststore.type": "PEM",
    "broker.session.timeout.ms": "600000",
}


def test_killed_broker_of_a_secured_cluster_is_fenced_early(tmp_path: Path) -> None:
    root = Identity("CN=root")
    (tmp_path / "root.pem").write_text(root.pem)
    files = {
        "ssl.keystore.location": Identity("CN=node", root).write_pem(tmp_path / "node.pem"),
        "ssl.truststore.location": str(tmp_path / "root.pem"),
    }
    with RunningCluster(tmp_path, 3, SETTINGS | files, Software.MINIKAFKA) as cluster:
        cluster.create_topic("t", 3)
        cluster.wait_in_sync("t")
        victim = cluster.others(cluster.controller())[0]
        victim.kill()
        wait_until(lambda: len(cluster.metadata("t").brokers) == 2)
