"""Runs the console in a background thread, for example in a test or in `minikafka up`."""

from typing import Self

from minikafka.console.options import ConsoleOptions
from minikafka.console.server import Console
from minikafka.runtime.threads import result_of
from minikafka.testing.client_loop import ClientLoop
from minikafka.testing.cluster import Cluster


class ConsoleThread:
    """A context manager that serves a console from a background thread.

    Entering the context raises the same exceptions as `Console.start`.
    """

    url: str

    def __init__(self, options: ConsoleOptions, breakable: Cluster | None = None) -> None:
        self._console = Console(options, breakable)

    def __enter__(self) -> Self:
        self._loop = ClientLoop()
        try:
            result_of(self._loop.submit(self._console.start))
        except BaseException:
            self._loop.close()
            raise
        self.url = self._console.url
        return self

    def __exit__(self, *_: object) -> None:
        try:
            result_of(self._loop.submit(self._console.close))
        finally:
            self._loop.close()


def open_console(cluster: Cluster, *, port: int = 0, read_only: bool = False) -> ConsoleThread:
    """Return a context manager that serves the web console for a test cluster. The console includes
    the "What if" page, which injects failures into the cluster. It uses the cluster's schema
    registry if one is running.

    On a secured cluster, the console authenticates as the user `admin`. For example:

        with open_console(kafka_cluster) as console:
            input(f"Open {console.url}, then press Enter")
    """
    client = cluster.client_settings("sdk")
    options = ConsoleOptions(
        cluster.bootstrap,
        client,
        port=port,
        read_only=read_only,
        schema_registry=cluster.registry_url,
    )
    return ConsoleThread(options, cluster)
