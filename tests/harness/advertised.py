"""Formats a node's ApiVersions responses as lines of text.

Run this module as a program to record the responses of Apache Kafka.
"""

import tempfile
from pathlib import Path

from harness.brokers.broker import RunningBroker, Software
from harness.protocol.peer import Peer
from minikafka.protocol.messages.api_versions import ApiVersionsRequest

RECORDING = Path(__file__).parents[1] / "conformance/vectors/api-versions-4.4.txt"


def advertised(host: str, broker_port: int, controller_port: int) -> list[str]:
    """Return the APIs and features that the broker and controller listeners advertise.

    Both v3 and v4 are requested, because v3 omits the features whose minimum level is 0.
    """
    request = ApiVersionsRequest(client_software_name="test", client_software_version="1")
    lines = []
    for listener, port in (("broker", broker_port), ("controller", controller_port)):
        with Peer(host, port) as peer:
            old, new = peer.call(request, 3), peer.call(request, 4)
        found = [f"API {e.api_key:2}: {e.min_version}-{e.max_version}" for e in new.api_keys]
        for version, answer in ((3, old), (4, new)):
            found += [
                f"v{version} supports {each.name}: {each.min_version}-{each.max_version}"
                for each in answer.supported_features
            ]
        found += [
            f"finalized {each.name}: {each.min_version_level}-{each.max_version_level}"
            for each in new.finalized_features
        ]
        lines += [f"{listener} {line}" for line in sorted(found)]
    return lines


def advertised_by_new_node(software: Software, directory: Path) -> list[str]:
    with RunningBroker(directory, software=software) as node:
        return advertised(node.host, node.port, node.controller_port)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        RECORDING.write_text(
            "\n".join(advertised_by_new_node(Software.APACHE, Path(folder))) + "\n"
        )
