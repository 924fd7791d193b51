"""Argument parser for `minikafka console`."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_connection

DEFAULT_PORT: Final = 9080
TOKEN_VARIABLE: Final = "MINIKAFKA_CONSOLE_TOKEN"


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka console", description="Show a cluster in the browser, as it moves."
    )
    add_connection(found)
    found.add_argument(
        "--port", type=int, help=f"0: a free one (default: {DEFAULT_PORT}, or else a free one)"
    )
    found.add_argument(
        "--host",
        default="127.0.0.1",
        help="the address to listen on; on any but this machine's own the console asks for a "
        f"token: ${TOKEN_VARIABLE}, or one that it makes and prints (default: 127.0.0.1)",
    )
    found.add_argument("--read-only", action="store_true", help="refuse every change")
    found.add_argument(
        "--schema-registry",
        metavar="URL",
        help="decode records with this registry; it may begin with https://USER:PASSWORD@",
    )
    return found
