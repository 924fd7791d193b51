"""`minikafka console`: a cluster in the browser, as it moves. See docs/console.md and ADR 46.

The console is a client on the SDK. `page` is what the browser runs; it asks `server` again and
again, whose `views` answer from what `watching` and `reading` get from the brokers. `what_if`
breaks a test cluster on purpose.
"""

from minikafka_client.extras import requires_extra

with requires_extra("console"):
    from minikafka.console.beside import ConsoleThread, open_console
    from minikafka.console.options import ConsoleOptions
    from minikafka.console.server import Console

__all__ = ["Console", "ConsoleOptions", "ConsoleThread", "open_console"]
