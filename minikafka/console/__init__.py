"""The web console, which shows a live view of a cluster.

See docs/getting-started/console.md and docs/design/tools.md#the-console.

The console is a Kafka client built on the SDK. The browser runs the code in `page`, which polls the
HTTP API in `server`. The `views` package builds the responses from data that `watching` and
`reading` fetch from the brokers. The `what_if` package injects failures into a test cluster.
"""

from minikafka_client.extras import requires_extra

with requires_extra("console"):
    from minikafka.console.background import ConsoleThread, open_console
    from minikafka.console.options import ConsoleOptions
    from minikafka.console.server import Console

__all__ = ["Console", "ConsoleOptions", "ConsoleThread", "open_console"]
