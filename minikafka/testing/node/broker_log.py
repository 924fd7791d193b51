"""Copies the broker's log messages to the cluster's event log.

By default, only warnings, errors, and messages about client connections and share groups are
copied.
"""

import logging
from copy import copy
from typing import Final

from minikafka.runtime.printable import printable
from minikafka.server.settings.broker import BrokerSettings
from minikafka.testing.ipc.shared_files import EventLog
from minikafka.testing.node.network import Network

_LOG: Final = logging.getLogger("minikafka.broker")
_CONNECTION_LOGGERS: Final = ("minikafka.network", "minikafka.security")
_SHARE_LOGGER: Final = "minikafka.share"
_PEER_PREFIX: Final = "%s:%d "
"""The prefix of those network and security log messages whose first two arguments are a peer's host
and port.
"""


class BrokerLog(logging.Handler):
    """A logging handler that copies the broker's log messages to the test cluster's event log.

    The level is WARN unless `minikafka.log.level` is set.
    """

    def __init__(self, events: EventLog, network: Network) -> None:
        super().__init__()
        self._events = events
        self._network = network
        self._is_whole = False
        logging.getLogger().addHandler(self)
        logging.getLogger("asyncio").setLevel(logging.WARNING)
        for name in _CONNECTION_LOGGERS:
            logging.getLogger(name).setLevel(logging.DEBUG)
        logging.getLogger(_SHARE_LOGGER).setLevel(logging.INFO)
        # A reset moves the clock back on purpose, behind the times in the metadata log.
        logging.getLogger("minikafka.quorum.clock").setLevel(logging.ERROR)
        logging.captureWarnings(True)

    def show_all(self) -> None:
        """Record every log line as an event, regardless of `minikafka.log.level`."""
        self._is_whole = True
        for name in (None, _SHARE_LOGGER):
            logging.getLogger(name).setLevel(logging.DEBUG)

    def configure(self, settings: BrokerSettings) -> None:
        """Apply `minikafka.log.level` if it is set, unless the test has asked for every log line.
        Also log a warning that lists the broker settings that have no effect in this version.
        """
        if "minikafka.log.level" in settings.originals and not self._is_whole:
            logging.getLogger().setLevel(settings.minikafka_log_level)
        if keys := settings.without_effect():
            _LOG.warning("without effect in this version: %s", ", ".join(keys))

    def format(self, record: logging.LogRecord) -> str:
        """Format a log record and escape unprintable characters, which clients can
        put into names.
        """
        shown = copy(record)
        shown.msg, shown.args = printable(record.getMessage()), None
        return super().format(shown)

    def emit(self, record: logging.LogRecord) -> None:
        """Add a log message to the event log if it concerns a client connection or a share group,
        or if its level is at least the configured log level.
        """
        relay = None
        if record.name.startswith(_CONNECTION_LOGGERS) and str(record.msg).startswith(_PEER_PREFIX):
            relay = self._network.relay_at(tuple(record.args or ())[:2])
        if relay is not None:
            client = relay.client_id or "a client"
            self._events.add("connection", f"{client} at {self.format(record)}")
        elif record.name == _SHARE_LOGGER:
            self._events.add("queue", self.format(record))
        elif record.levelno >= logging.getLogger().level:
            self._events.add("log", self.format(record))
