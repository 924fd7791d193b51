"""The options of `kafka-storage format`, apart from the cluster id and the properties file.

A node and `minikafka storage` both parse them, and the help of that command must not load the
server.
"""

from argparse import ArgumentParser


def add_format_options(formatting: ArgumentParser) -> None:
    formatting.add_argument(
        "-g",
        "--ignore-formatted",
        action="store_true",
        help="skip directories that are already formatted, instead of exiting with status 1",
    )
    formatting.add_argument(
        "-r",
        "--release-version",
        metavar="VERSION",
        help="the initial metadata.version, such as 4.0-IV0",
    )
    formatting.add_argument(
        "-f",
        "--feature",
        dest="features",
        action="append",
        default=[],
        metavar="FEATURE=LEVEL",
        help="the initial level of a feature; may be repeated",
    )
    formatting.add_argument(
        "-S",
        "--add-scram",
        dest="credentials",
        action="append",
        default=[],
        metavar="CREDENTIAL",
        help="create an initial user, such as SCRAM-SHA-256=[name=alice,password=secret]. The "
        "fields iterations, salt and saltedpassword are also accepted, the last two in "
        "base64; may be repeated",
    )
    quorum = formatting.add_mutually_exclusive_group()
    quorum.add_argument(
        "-s",
        "--standalone",
        action="store_true",
        help="make this node the only initial voter of a dynamic quorum",
    )
    quorum.add_argument(
        "-N",
        "--no-initial-controllers",
        action="store_true",
        help="format a node that joins an existing dynamic quorum",
    )
    quorum.add_argument(
        "-I",
        "--initial-controllers",
        metavar="ID@HOST:PORT:DIRECTORY-ID,…",
        help="the initial voters of a dynamic quorum; use the same list when you format each of "
        "these voters",
    )
