"""minikafka: Apache Kafka's protocol, files and behaviour in pure Python.

Importing the package imports nothing else: the broker starts from `minikafka.server.node.main`,
the tools from `minikafka.cli.main`, and the client library is the package `minikafka_client`.

PYTEST_DONT_REWRITE: else pytest warns if this was imported before it found our plugin.
"""

__version__ = "0.7.0.dev0"
