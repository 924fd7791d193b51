"""Checks that the shipped alerts and every query of the dashboard work in Prometheus.

`make metrics` takes about three minutes. It needs `prometheus` and `promtool`, which `apt-get
install prometheus` provides.
"""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.brokers.broker import Listener, Software, free_port, listener_settings
from harness.brokers.cluster import RunningCluster

from long_runs.metrics import steps
from long_runs.metrics.prometheus import scraping
from long_runs.metrics.timelines import check_timelines

# The brokers must authenticate when they ask each other for end offsets.
_LOGIN = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    'username="broker" password="secret" user_broker="secret";'
)
_SECURED = {
    "inter.broker.listener.name": "INTERNAL",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "listener.name.internal.plain.sasl.jaas.config": _LOGIN,
}


def main() -> None:
    if not (shutil.which("prometheus") and shutil.which("promtool")):
        sys.exit("Prometheus is not installed (Debian: apt-get install prometheus)")
    cases = Path(__file__).with_name("alert_cases.yml")
    subprocess.run(["promtool", "test", "rules", str(cases)], check=True)
    with tempfile.TemporaryDirectory(prefix="minikafka-metrics-") as scratch:
        check_timelines(Path(scratch))
        cluster = RunningCluster(Path(scratch), 3, software=Software.MINIKAFKA)
        targets = []
        for node in cluster.nodes:
            port = free_port()
            own = listener_settings(node, Listener("INTERNAL", free_port(), "SASL_PLAINTEXT"))
            own["minikafka.metrics.port"] = str(port)
            node.configure(cluster.node_settings | _SECURED | own)
            targets.append(f"{node.host}:{port}")
        with (
            cluster,
            scraping(Path(scratch, "prometheus"), targets) as prometheus,
            steps.under_load(cluster),
        ):
            steps.counts_are_exact(cluster, prometheus)
            steps.the_dashboard_has_data(prometheus)
            steps.a_rolling_restart_is_silent(cluster, prometheus, targets)
            steps.the_controller_dies_and_returns(cluster, prometheus)
            steps.the_dashboard_shows_a_lost_quorum(cluster, prometheus)


if __name__ == "__main__":
    main()
