"""Keeps systemd informed of a node that it has started with `Type=notify`."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial

from minikafka.runtime.systemd import SystemdNotifier
from minikafka.server.metrics.status import NodeStatus, Phase


@contextmanager
def notifying_systemd(status: NodeStatus) -> Iterator[None]:
    """Tell it of each phase during the body. The environment has `NOTIFY_SOCKET`."""
    with closing(SystemdNotifier(os.environ)) as notifier:
        status.watchers.append(partial(_tell, notifier))
        yield


def _tell(notifier: SystemdNotifier, phase: Phase) -> None:
    """Only work on the disk at the start is given more time: all else ends by itself, or hangs."""
    if phase is Phase.RUNNING:
        notifier.ready(phase.text)
    elif phase in (Phase.HANDING_OVER, Phase.CLOSING):
        notifier.stopping(phase.text)
    else:
        notifier.status(phase.text, needs_time=phase.works_on_disk)
