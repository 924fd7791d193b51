"""The broker's log as events: its warnings, why it closes connections, or all of it."""

from __future__ import annotations

import logging
from copy import copy
from typing import Final

from minikafka.runtime.printable import printable
from minikafka.server.settings.broker import BrokerSettings
from minikafka.testing.ipc.shared_files import EventLog
from minikafka.testing.node.network import Network

_LOG: Final = logging.getLogger("minikafka.broker")
_OF_CONNECTIONS: Final = ("minikafka.network", "minikafka.security")
_OF_QUEUES: Final = "minikafka.share"
_ABOUT_A_PEER: Final = "%s:%d "
"""How the lines of those packages begin when their first arguments are a peer's host and port."""


class BrokerLog(logging.Handler):
    """The handler of this process. Its level is WARN unless `minikafka.log.level` is given."""

    def __init__(self, events: EventLog, network: Network) -> None:
        super().__init__()
        self._events = events
        self._network = network
        self._is_whole = False
        logging.getLogger().addHandler(self)
        logging.getLogger("asyncio").setLevel(logging.WARNING)
        for name in _OF_CONNECTIONS:
            logging.getLogger(name).setLevel(logging.DEBUG)
        logging.getLogger(_OF_QUEUES).setLevel(logging.INFO)
        logging.captureWarnings(True)

    def show_all(self) -> None:
        """Every line is an event, whatever the setting."""
        self._is_whole = True
        for name in (None, _OF_QUEUES):
            logging.getLogger(name).setLevel(logging.DEBUG)

    def configure(self, settings: BrokerSettings) -> None:
        """Take the level, and warn of settings as a broker's command does."""
        if "minikafka.log.level" in settings.originals and not self._is_whole:
            logging.getLogger().setLevel(settings.minikafka_log_level)
        if keys := settings.without_effect():
            _LOG.warning("without effect in this version: %s", ", ".join(keys))

    def format(self, record: logging.LogRecord) -> str:
        """Names that clients have chosen stay text in a test's report."""
        shown = copy(record)
        shown.msg, shown.args = printable(record.getMessage()), None
        return super().format(shown)

    def emit(self, record: logging.LogRecord) -> None:
        """An event for a line about a client's connection or a queue, or of the level."""
        relay = None
        if record.name.startswith(_OF_CONNECTIONS) and str(record.msg).startswith(_ABOUT_A_PEER):
            relay = self._network.relay_at(tuple(record.args or ())[:2])
        if relay is not None:
            client = relay.client_id or "a client"
            self._events.add("connection", f"{client} at {self.format(record)}")
        elif record.name == _OF_QUEUES:
            self._events.add("queue", self.format(record))
        elif record.levelno >= logging.getLogger().level:
            self._events.add("log", self.format(record))
