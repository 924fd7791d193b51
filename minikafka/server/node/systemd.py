"""Reports a node's status to systemd when it runs as a `Type=notify` service."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial

from minikafka.runtime.systemd import SystemdNotifier
from minikafka.server.metrics.status import NodeStatus, Phase


@contextmanager
def notifying_systemd(status: NodeStatus) -> Iterator[None]:
    """Report each change of the node's startup or shutdown phase to systemd while the `with` block
    runs. The environment variable `NOTIFY_SOCKET` must be set.
    """
    with closing(SystemdNotifier(os.environ)) as notifier:
        status.watchers.append(partial(_notify, notifier))
        status.keep_alive = notifier.keep_alive
        yield


def _notify(notifier: SystemdNotifier, phase: Phase) -> None:
    """Report the node's current startup or shutdown phase to systemd.

    Only startup phases that do disk work extend systemd's timeout. If any other phase takes a long
    time, the node is stuck.
    """
    if phase is Phase.RUNNING:
        notifier.ready(phase.text)
    elif phase in (Phase.CONTROLLED_SHUTDOWN, Phase.CLOSING):
        notifier.stopping(phase.text)
    else:
        notifier.status(phase.text, needs_time=phase.is_disk_bound)
