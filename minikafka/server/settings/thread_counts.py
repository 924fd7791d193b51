"""Limits each dynamic change of a thread count to halving or doubling it, as Kafka does.

minikafka uses one event loop instead of thread pools, but scripts that change these settings should
get the same errors as from Kafka.
"""

from typing import TYPE_CHECKING

from minikafka.server.settings.declare import SettingRequestError

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings

_COUNTS = (
    "background.threads",
    "log.cleaner.threads",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
    "remote.log.reader.threads",
)


def require_steps(before: "BrokerSettings", after: "BrokerSettings") -> None:
    """Raise SettingRequestError if a thread count is less than half or more than double its old
    value.
    """
    for key in _COUNTS:
        old, new = before.value(key), after.value(key)
        if new < old // 2:
            allowed = f"must be at least half of the current value, which is {old}"
        elif new > 2 * old:
            allowed = f"must be at most double the current value, which is {old}"
        else:
            continue
        raise SettingRequestError(key, str(new), allowed)
