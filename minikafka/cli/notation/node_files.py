"""Reads a node's server.properties for the commands that take one as an argument."""

import os

from minikafka.cli.exits import ToolError
from minikafka.protocol.types import ZERO_UUID
from minikafka.server.node.configuration import load_file
from minikafka.server.raft_runtime.storage import own_voter
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.text.text_file import TextFileError


def read_node_settings(path: str) -> BrokerSettings:
    """Read a node's settings. Raises ToolError or OSError if the file is invalid or unreadable."""
    try:
        return load_file(path, os.environ).settings()
    except TextFileError as error:
        raise ToolError(str(error)) from error
    except SettingError as error:
        raise ToolError(f"{path}: {error}") from error


def controller_listeners(settings: BrokerSettings) -> dict[str, tuple[str, int]]:
    """Return the host and port that a controller advertises for each of its listeners. Raises
    ToolError if the node is not a controller.
    """
    endpoints = own_voter(settings, ZERO_UUID).endpoints
    if not endpoints:
        raise ToolError(f"node {settings.node_id} has no controller listener")
    return {name: (host, port) for name, host, port in endpoints}
