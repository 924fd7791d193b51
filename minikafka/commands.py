"""Where the commands `minikafka` and `minikafka-broker` begin.

Nearly all of their first moments are imports, and Ctrl-C may come then, too: it ends them without a
traceback. Hence the imports within the functions.
"""

INTERRUPTED = 130


def minikafka() -> int:
    """All tools, the broker among them."""
    try:
        from minikafka.cli.main import main

        return main()
    except KeyboardInterrupt:
        return INTERRUPTED


def minikafka_broker() -> int:
    """The broker alone."""
    try:
        from minikafka.server.node.main import main

        return main()
    except KeyboardInterrupt:
        return INTERRUPTED
