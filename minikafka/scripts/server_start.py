"""`kafka-server-start`, which runs a node in the foreground as `minikafka-broker` does."""

from collections.abc import Sequence

from minikafka.cli.exits import UsageError
from minikafka.server.node.main import main


def run(words: Sequence[str]) -> int:
    if not words:
        raise UsageError("USAGE: kafka-server-start server.properties [--override property=value]*")
    if "-daemon" in words:
        raise UsageError("-daemon is not supported; end the command with & instead")
    return main(words)
