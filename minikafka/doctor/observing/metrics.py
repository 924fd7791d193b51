"""Reads the metrics of a node on this machine."""

from __future__ import annotations

import re
from collections import defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from minikafka.doctor.observations import Address
from minikafka.runtime.http.client import HttpRequest, send

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings

Metrics = defaultdict[str, dict[str, float]]
"""Values by the metric's name without `minikafka_`, and by its label's value or the empty text."""

_SAMPLE: Final = re.compile(r'^minikafka_(\w+)(?:\{\w+="(.*)"\})? (\d+\.?\d*)$', re.MULTILINE)
_HEAD_BYTES: Final = 64 << 10
"""The process's metrics come before those of the partitions, which can fill many megabytes."""


async def read_metrics(settings: BrokerSettings, timeout_s: float) -> Metrics:
    """Return the node's first metrics, or none if they are disabled or take over `timeout_s`."""
    values: Metrics = defaultdict(dict)
    host, port = settings.minikafka_metrics_host, settings.minikafka_metrics_port
    if port <= 0:
        return values
    if host is None:
        host = [*settings.broker_listeners(), *settings.listeners][0].host
    url = f"http://{Address.of_listener(host, port)}/metrics"
    with suppress(OSError):  # The other checks report a node that is down or frozen.
        _, body = await send(HttpRequest(url, {}, timeout_s=timeout_s, enough_bytes=_HEAD_BYTES))
        for name, label, value in _SAMPLE.findall(body.decode(errors="replace")):
            values[name][re.sub(r"\\(.)", r"\1", label)] = float(value)
    return values
