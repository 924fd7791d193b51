"""Benchmark nodes that have a second, secured listener for the clients that generate the traffic.

The benchmark still creates topics and counts records through the plaintext listener.
"""

from collections.abc import Mapping
from pathlib import Path

from harness.brokers.broker import Software, free_port
from harness.brokers.cluster import RunningCluster

from bench.cluster.comparison import ClusterComparison


class SecuredCluster(RunningCluster):
    """A single node with an extra listener named CLIENT that uses the given security `protocol`.

    `access` holds the address and credentials for clients, as fields of `plan` in franz/main.go.
    """

    def __init__(
        self,
        directory: Path,
        settings: Mapping[str, str],
        software: Software,
        protocol: str,
        credentials: Mapping[str, object],
    ) -> None:
        super().__init__(directory, 1, settings, software, first_id=1)
        (node,) = self.nodes
        address = f"{node.host}:{free_port()}"
        self.access = {"brokers": [address], **credentials}
        advertised = f"PLAINTEXT://{node.bootstrap},CLIENT://{address}"
        protocols = f"PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENT:{protocol}"
        self.node_settings |= {
            "listeners": f"{advertised},CONTROLLER://{node.controller_address}",
            "advertised.listeners": advertised,
            "listener.security.protocol.map": protocols,
        }
        node.configure(self.node_settings)


class TlsComparison(ClusterComparison):
    """A comparison of single nodes that use TLS and do not require client certificates."""

    def _cluster(
        self, name: str, directory: Path, node_count: int, settings: dict[str, str]
    ) -> RunningCluster:
        # Import late, because the rest of the benchmark works without the `cryptography` package.
        from harness.security.certificates import Identity

        assert node_count == 1, "the TLS comparison supports only single-node clusters"
        authority = Identity("CN=authority")
        directory.mkdir(parents=True)
        key_store = Identity("CN=broker", authority).write_pem(directory / "broker.pem")
        settings = settings | {"ssl.keystore.type": "PEM", "ssl.keystore.location": key_store}
        software = self.contestants[name].software
        return SecuredCluster(directory, settings, software, "SSL", {"authority": authority.pem})
