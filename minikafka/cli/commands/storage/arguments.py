"""Argument parser for `minikafka storage`. The options match those of kafka-storage."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.terminal.help_pages import with_help
from minikafka.format_options import add_format_options

_NAME: Final = "minikafka storage"
_HELP: Final = """\
Format, inspect and repair data directories, and generate ids. The options are
those of Kafka's storage tool.

examples:
  minikafka storage random-uuid
  minikafka storage info -c server.properties

Kafka 4.3 and 4.4 read the files that `format` writes, and minikafka starts on
directories that either has formatted.

If root runs `format` or `repair`, each new file and directory gets the owner
of the directory that contains it. To format a new disk, first create its
directory for the node's user.
"""
_ACTION_HELP: Final = {
    "random-uuid": """\
Print a random id for a cluster or a directory.

examples:
  minikafka storage random-uuid
""",
    "version-mapping": """\
Print the default feature levels of a Kafka release.

examples:
  minikafka storage version-mapping --release-version 4.0-IV0
""",
    "feature-dependencies": """\
Print the feature levels that a feature level requires.

examples:
  minikafka storage feature-dependencies --feature group.version=1
""",
    "repair": """\
Read every record batch and report the offsets of corrupt or missing batches.
Then skip those offsets for good, so that consumers and followers can read past
them. The damaged bytes are kept in .cut files next to the log. Use this only
if no replica is intact, and on one stopped node only.

examples:
  minikafka storage repair -c server.properties --dry-run
  minikafka storage repair data/orders-0

Unless you pass --dry-run, the command removes the .damaged files even if it
finds no damage. Without a terminal or --yes, it leaves a partition with records
in the message formats v0 and v1 unchanged, and exits with status 1.
""",
    "info": """\
Show which cluster and node the directories of a node belong to.

examples:
  minikafka storage info -c server.properties
""",
    "format": """\
Format the directories of a node. You need this to create a cluster in lasting
directories, to choose feature levels, to create the first SCRAM users, to start
a dynamic quorum with several voters, or to replace one of several disks. A node
that joins a cluster, or has a relative or temporary directory, formats itself.

examples:
  # Use the same id, from random-uuid, on all nodes of a cluster.
  minikafka storage format -c server.properties -t 5L6g3nShT-eMCtK--X86sw

The options --standalone, --initial-controllers and --no-initial-controllers
are for nodes that set controller.quorum.bootstrap.servers.
""",
}


def parser(name: str = _NAME) -> ArgumentParser:
    """Build the parser. `name` is the command as its help spells it, such as `kafka-storage`."""
    found = ArgumentParser(name)
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")
    actions.add_parser("random-uuid", help="print a random id for a cluster or a directory")
    mapping = actions.add_parser(
        "version-mapping", help="print the default feature levels of a Kafka release"
    )
    mapping.add_argument(
        "-r",
        "--release-version",
        metavar="VERSION",
        help="the release, such as 4.0-IV0 (default: the newest)",
    )
    dependencies = actions.add_parser(
        "feature-dependencies", help="print the dependencies of feature levels"
    )
    dependencies.add_argument(
        "-f",
        "--feature",
        dest="features",
        action="append",
        required=True,
        metavar="FEATURE=LEVEL",
        help="the feature level to look up; may be repeated",
    )
    _add_repair(
        actions.add_parser("repair", help="skip lost records in the logs of a stopped node")
    )
    info = actions.add_parser("info", help="show which cluster and node the directories belong to")
    info.add_argument("--json", action="store_true", help="print one JSON document")
    formatting = actions.add_parser("format", help="format the directories of a node")
    for action in (info, formatting):
        action.add_argument("-c", "--config", required=True, help="the node's server.properties")
    formatting.add_argument(
        "-t", "--cluster-id", required=True, help="the id of the node's cluster"
    )
    add_format_options(formatting)
    pages = {action: page.replace(_NAME, name) for action, page in _ACTION_HELP.items()}
    return with_help(found, _HELP.replace(_NAME, name), pages)


def _add_repair(repairing: ArgumentParser) -> None:
    repairing.add_argument(
        "paths",
        nargs="*",
        metavar="DIRECTORY",
        help="a partition directory or a whole log directory",
    )
    repairing.add_argument(
        "-c", "--config", help="repair all log directories listed in this server.properties"
    )
    repairing.add_argument(
        "--dry-run",
        action="store_true",
        help="report damage without repairing it, and exit with status 1 if there is any",
    )
    repairing.add_argument(
        "--overlap",
        choices=("stale", "corrupt"),
        help="decide what an ambiguous overlap of segments means: the later segments are stale, or "
        "the overlapping batch is corrupt (default: leave the partition unchanged)",
    )
    repairing.add_argument("-y", "--yes", action="store_true", help="do not ask for confirmation")
    repairing.add_argument("--json", action="store_true", help="print one JSON document")
