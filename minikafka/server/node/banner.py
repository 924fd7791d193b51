"""Builds the banner or the JSON line that a node prints on standard output when it is ready."""

import json
import os
from collections.abc import Callable, Sequence

from minikafka.protocol.hosts import WILDCARD_HOSTS
from minikafka.server.settings.keys.listeners import Listener

Addresses = Sequence[tuple[str, str, int]]
"""A sequence of (listener name, host, port) tuples."""


def ready_line(
    addresses: Addresses,
    controllers: Addresses,
    log_dirs: Sequence[str],
    metrics: str | None = None,
) -> str:
    """Return the line of JSON that a node prints when it is ready. The fields `bootstrap` and
    `port` refer to the first client listener.
    """
    listeners = {
        name: f"{connectable_host(host)}:{port}" for name, host, port in (*addresses, *controllers)
    }
    return json.dumps(
        {
            "event": "ready",
            "bootstrap": listeners[addresses[0][0]] if addresses else None,
            "port": addresses[0][2] if addresses else None,
            "listeners": listeners,
            "log_dirs": list(log_dirs),
            "pid": os.getpid(),
            **({} if metrics is None else {"metrics": metrics}),
        }
    )


def banner(
    addresses: Addresses,
    controllers: Addresses,
    log_dirs: Sequence[str],
    metrics: str | None = None,
    *,
    temporary: bool,
    advertised: Callable[[str], Listener | None] = lambda _: None,
) -> str:
    """Return the text that a node prints at startup. It shows the node's addresses and, for a
    broker, three usage examples.

    `advertised` returns the advertised listener with a given name. The text has at most ten lines.
    """
    shown = [_shown(host, port, advertised(name)) for name, host, port in addresses]
    listeners = ", ".join(text for text, _ in shown)
    kept = "a temporary directory (deleted on exit)" if temporary else ", ".join(log_dirs)
    does = f"listens on {listeners}" if addresses else "runs as a controller"
    lines = [f"minikafka {does}; data in {kept}. Press Ctrl-C to stop."]
    if metrics is not None:
        lines.append(f"Metrics are available at http://{metrics}/metrics.")
    if addresses:
        _, at = shown[0]
        lines += [
            f"The controller listens on {connectable_host(h)}:{p}." for _, h, p in controllers[:1]
        ]
        examples = [
            "",
            "kcat     echo hello | kcat -b AT -t greetings -P && kcat -b AT -t greetings -C -e",
            "Java     kafka-console-producer.sh --bootstrap-server AT --topic greetings",
            "Python   from minikafka_client import Producer  # try it in `python -m asyncio`",
            '         async with Producer("AT") as p: await p.send("greetings", b"hi")',
        ]
        lines += [line.replace("AT", at) for line in examples]
    return "\n".join(lines)


def _shown(host: str, port: int, advertised: Listener | None) -> tuple[str, str]:
    """Return the description of a listener, and the address at which clients reach it."""
    bound = f"{connectable_host(host)}:{port}"
    if advertised is None:
        return bound, bound
    public_port = advertised.port if advertised.port > 0 else port
    public = f"{connectable_host(advertised.host)}:{public_port}"
    if public == bound:
        return bound, bound
    listening = f"port {port} of all interfaces" if host in WILDCARD_HOSTS else bound
    return f"{listening} (advertised as {public})", public


def connectable_host(host: str) -> str:
    """Return `host` in a form that a local client can connect to, with IPv6 in brackets."""
    if host in WILDCARD_HOSTS:
        return "localhost"
    return f"[{host}]" if ":" in host else host
