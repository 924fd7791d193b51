"""Lets `python -m minikafka` run the `minikafka` command."""

import sys

from minikafka.commands import minikafka

if __name__ == "__main__":
    sys.exit(minikafka())
