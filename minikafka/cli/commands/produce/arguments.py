"""Argument parser for `minikafka produce`. The short options match those of kcat."""

from __future__ import annotations

from argparse import ArgumentParser, BooleanOptionalAction
from collections.abc import Iterable
from typing import Any

from minikafka.cli.connecting.arguments import add_connection, add_schema_registry, schema_version


class _Parser(ArgumentParser):
    """An argument parser that also accepts options between the positional arguments, as in
    `minikafka produce TOPIC -k KEY FILE`.
    """

    def parse_args(self, args: Iterable[str] | None = None, namespace: Any = None) -> Any:
        return self.parse_intermixed_args(None if args is None else list(args), namespace)


def parser() -> ArgumentParser:
    found = _Parser(
        "minikafka produce",
        description="Read records from stdin and send them to a topic. By default, each line is "
        "one record.",
    )
    found.add_argument(
        "topic",
        nargs="?",
        metavar="TOPIC",
        help="the topic to write to; it may be omitted with --json",
    )
    found.add_argument(
        "files",
        nargs="*",
        default=[],
        metavar="FILE",
        help="send each of these files as the value of one record, instead of reading lines; "
        "- stands for all of stdin",
    )
    add_connection(found)
    found.add_argument("-k", "--key", help="use this key for every record")
    found.add_argument(
        "-K",
        "--key-delimiter",
        metavar="TEXT",
        help="the text that separates the key from the value",
    )
    found.add_argument(
        "-D",
        "--delimiter",
        default="\\n",
        metavar="TEXT",
        help="the text that ends each record (default: \\n)",
    )
    found.add_argument(
        "-H",
        "--header",
        dest="headers",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="add this header to every record (if only NAME is given, the header's value is "
        "null); may be repeated",
    )
    found.add_argument("-p", "--partition", type=int, help="send every record to this partition")
    found.add_argument(
        "-z",
        "--compression",
        choices=("none", "gzip", "snappy", "lz4", "zstd"),
        help="the compression codec",
    )
    found.add_argument(
        "--acks",
        choices=("all", "-1", "0", "1"),
        help="how many replicas must acknowledge each record",
    )
    found.add_argument(
        "-Z", "--null", action="store_true", help="send empty values and keys as null"
    )
    _add_input_format(found)
    found.add_argument(
        "--copy",
        action="store_true",
        help="send all records to TOPIC, even if an input line names another topic",
    )
    found.add_argument("-q", "--quiet", action="store_true", help="do not show progress")
    _add_schemas(found)
    return found


def _add_schemas(found: ArgumentParser) -> None:
    add_schema_registry(found, "encode keys and values from JSON with this schema registry")
    found.add_argument(
        "--encode",
        choices=("key", "value", "both"),
        help="the parts of a record to encode (default with --schema-registry: the value, and the "
        "key if the subject TOPIC-key exists)",
    )
    found.add_argument(
        "--avro-json",
        action=BooleanOptionalAction,
        help="read Avro's standard JSON encoding, as kafka-avro-console-producer does (default: "
        "read the plain JSON that `consume` prints, and warn if the input is ambiguous)",
    )
    for field in ("key", "value"):
        found.add_argument(
            f"--{field}-subject",
            metavar="SUBJECT",
            help=f"the subject of the {field}'s schema (default: TOPIC-{field})",
        )
        choice = found.add_mutually_exclusive_group()
        choice.add_argument(
            f"--{field}-version",
            type=schema_version,
            metavar="N",
            help=f"the version of the {field}'s schema (default: latest)",
        )
        choice.add_argument(
            f"--{field}-schema-id", type=int, metavar="ID", help=f"the id of the {field}'s schema"
        )
        found.add_argument(
            f"--{field}-message",
            metavar="NAME",
            help=f"the full name of the {field}'s Protobuf message (default: the first message in "
            "the schema)",
        )


def _add_input_format(found: ArgumentParser) -> None:
    layout = found.add_mutually_exclusive_group()
    layout.add_argument(
        "-f",
        "--format",
        help="the input format of a record, written with the same tokens as for `consume -f`, "
        "such as '%%k\\t%%s\\n'",
    )
    layout.add_argument(
        "--json",
        "-J",
        action="store_true",
        help="read one JSON object per line, as written by `consume --json` or `kcat -J`",
    )
