"""Reports a node's status to systemd when it runs as a `Type=notify` service."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial

from minikafka.runtime.systemd import SystemdNotifier
from minikafka.server.metrics.status import NodeStatus, Phase


@contextmanager
def notifying_systemd(status: NodeStatus) -> Iterator[None]:
    """Report each phase change to systemd within the context. Requires `NOTIFY_SOCKET`."""
    with closing(SystemdNotifier(os.environ)) as notifier:
        status.watchers.append(partial(_notify, notifier))
        yield


def _notify(notifier: SystemdNotifier, phase: Phase) -> None:
    """Report one phase to systemd.

    Only startup phases that do disk work extend systemd's timeout. Any other phase that takes long
    is stuck.
    """
    if phase is Phase.RUNNING:
        notifier.ready(phase.text)
    elif phase in (Phase.CONTROLLED_SHUTDOWN, Phase.CLOSING):
        notifier.stopping(phase.text)
    else:
        notifier.status(phase.text, needs_time=phase.is_disk_bound)
