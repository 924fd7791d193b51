"""Derives the names and labels of the metrics from a running cluster and its clients."""

import re
from collections.abc import Collection
from contextlib import suppress

from harness.brokers.metrics import Samples
from harness.project_files import ROOT
from harness.waiting import WaitTimedOut, wait_until

from minikafka.runtime.memory_watch import MemoryUsage
from minikafka.server.metrics.exposition import Exposition
from minikafka.server.metrics.series.memory import write_memory
from minikafka.testing import Cluster
from minikafka_client import Service, ShareService, blocking
from stable.record import Entry, entries


def declared_metrics() -> set[Entry]:
    """Return the metrics whose whole names are in the source or in the manual.

    They include all that come late.
    """
    paths = (ROOT / "minikafka/server/metrics").rglob("*.py")
    source = " ".join(path.read_text(encoding="utf-8") for path in paths)
    names = re.findall(r'\.(?:gauge|counter)\(\s*"(\w+)"', source)
    manual = (ROOT / "docs/reference/monitoring.md").read_text(encoding="utf-8")
    tables = manual.split("\n## Available metrics")[1].partition("\n#")[0]
    names += re.findall(r"`((?:mini)?kafka_\w+)`", tables)
    return {Entry(f"metric node {name}") for name in names}


def node_metrics(kafka: Cluster, awaited: Collection[Entry]) -> set[Entry]:
    """Scrape the nodes until they have shown their part of `awaited`, or for a limited time."""
    found = _memory_metrics()

    def scrape() -> bool:
        for name, labels, _ in Samples(kafka.metrics_addresses.values()).all:
            own = labels.keys() - {"instance"}
            found.update(entries(f"metric node {name}", (f"label {each}" for each in own)))
        return all(each in found for each in awaited if each.name.startswith("metric node "))

    with suppress(WaitTimedOut):  # The comparison names what is missing.
        wait_until(scrape, interval_s=0.2)
    return found


def _memory_metrics() -> set[Entry]:
    """Return the metrics that the test kit's nodes lack, because they do not watch their memory."""
    write_memory(out := Exposition(), MemoryUsage(used_bytes=1, limit_bytes=2))
    names = re.findall(r"(?m)^\w+", b"".join(out.take_text()).decode())
    return {Entry(f"metric node {name}") for name in names}


def client_metrics(kafka: Cluster) -> set[Entry]:
    bootstrap, found = kafka.bootstrap, set()
    clients = {
        "producer": blocking.Producer(bootstrap, transactional_id="measured"),
        "consumer": blocking.Consumer(bootstrap, "orders", group="measured", start="earliest"),
        "share-consumer": blocking.ShareConsumer(bootstrap, "orders", group="measured-jobs"),
        "admin": blocking.Admin(bootstrap),
    }
    for role, client in clients.items():
        with client:
            found |= entries(f"metric sdk {role}", client.metrics())
    for role, kind in (("service", Service), ("share-service", ShareService)):
        service = kind(print, bootstrap, "orders", group=f"measured-{role}", dead_letter_topic=None)
        found |= entries(f"metric sdk {role}", service.metrics())
    return found
