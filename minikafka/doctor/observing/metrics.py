"""Reads the metrics of a node on this machine."""

from __future__ import annotations

import os
import re
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from minikafka.doctor.observations import Address
from minikafka.runtime.http.client import HttpRequest, send
from minikafka.server.settings.environment import HEALTH_FILE, IN_IMAGE

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings

Metrics = defaultdict[str, dict[str, float]]
"""Values by the metric's name without `minikafka_`, and by its label's value or the empty text."""

_SAMPLE: Final = re.compile(r'^minikafka_(\w+)(?:\{\w+="(.*)"\})? (\d+\.?\d*)$', re.MULTILINE)
_HEAD_BYTES: Final = 64 << 10
"""The process's metrics come before those of the partitions, which can fill many megabytes."""


def metrics_address(settings: BrokerSettings) -> str | None:
    """Return the address of a node's metrics, or None if they are disabled or it is unknown."""
    host, port = settings.minikafka_metrics_host, settings.minikafka_metrics_port
    if port <= 0:
        return container_metrics_address() if port == 0 else None
    if host is None:
        host = [*settings.broker_listeners(), *settings.listeners][0].host
    return str(Address.of_listener(host, port))


def container_metrics_address() -> str | None:
    """Return the address of the metrics of this container's node, if the container has one."""
    if os.environ.get(IN_IMAGE):
        with suppress(OSError):
            return Path(HEALTH_FILE).read_text("utf-8").strip() or None
    return None


async def read_metrics(address: str | None, timeout_s: float) -> Metrics:
    """Return a node's first metrics, or none if it has no address or takes over `timeout_s`."""
    values: Metrics = defaultdict(dict)
    if address is None:
        return values
    url = f"http://{address}/metrics"
    with suppress(OSError):  # The other checks report a node that is down or frozen.
        _, body = await send(HttpRequest(url, {}, timeout_s=timeout_s, enough_bytes=_HEAD_BYTES))
        for name, label, value in _SAMPLE.findall(body.decode(errors="replace")):
            values[name][re.sub(r"\\(.)", r"\1", label)] = float(value)
    return values
