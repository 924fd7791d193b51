"""Formats a new node's directories with the options in `STORAGE_FORMAT_ARGS`."""

import logging
import re
import shlex
from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import NoReturn

from minikafka.format_options import add_format_options
from minikafka.protocol.ids import uuid_text
from minikafka.runtime.disk import Disk
from minikafka.runtime.entropy import random_source, random_uuid
from minikafka.server.log.formats.checkpoints import META_PROPERTIES
from minikafka.server.node.formatting.creation import PlannedQuorum, configured_quorum
from minikafka.server.node.formatting.errors import FormatError, OptionError
from minikafka.server.node.formatting.formatter import format_directories, initial_voters
from minikafka.server.node.formatting.lost_metadata import partition_names
from minikafka.server.raft_runtime.storage import METADATA_LOG, is_sole_voter
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.environment import FORMAT_VARIABLE
from minikafka.text.properties import QUOTED

_LOG = logging.getLogger("minikafka.storage")


class _Parser(ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise OptionError(message)


def format_if_empty(
    settings: BrokerSettings, arguments: str, cluster_id: str | None, disk: Disk
) -> None:
    """Format the node's directories with the options in `arguments`, unless the node has data.

    Raises `StorageError` if an option is invalid or unsupported, and `OSError` on I/O errors.
    """
    if _has_data(settings, disk):
        _LOG.info("ignoring %s, because the node already has data", FORMAT_VARIABLE)
        return
    with _naming_the_variable():
        options = _options(settings, arguments, cluster_id)
        if options.cluster_id is not None:
            format_directories(settings, options, disk, partial(_LOG.info, "%s"))
        elif options.release_version or options.features or options.credentials:
            raise OptionError(
                "--release-version, --feature and --add-scram need CLUSTER_ID, with the same value "
                "on all nodes"
            )
        # Without them, the node asks the controllers for the cluster id and then formats itself.


def planned_quorum(
    settings: BrokerSettings, arguments: str, cluster_id: str | None
) -> PlannedQuorum:
    """Return the quorum that `format_if_empty` would set up, without writing anything."""
    with _naming_the_variable():
        options = _options(settings, arguments, cluster_id)
        if voters := initial_voters(settings, options.initial_controllers):
            return PlannedQuorum([voter.node_id for voter in voters], options.cluster_id)
    if options.standalone:
        return PlannedQuorum([settings.node_id], options.cluster_id)
    return configured_quorum(settings, options.cluster_id)


@contextmanager
def _naming_the_variable() -> Iterator[None]:
    try:
        yield
    except FormatError as error:
        raise FormatError(f"{FORMAT_VARIABLE}: {error}") from None


def _options(settings: BrokerSettings, arguments: str, cluster_id: str | None) -> Namespace:
    options = _parse(arguments)
    _imply_quorum(settings, options)
    options.cluster_id = cluster_id or _new_cluster_id(settings, options)
    return options


def _has_data(settings: BrokerSettings, disk: Disk) -> bool:
    """Return whether any directory is in use. Raises `OSError` if a failed one may be."""
    failure = None
    for path in settings.directories:
        try:
            if _is_in_use(disk, path, settings):
                return True
        except OSError as error:
            failure = error
    if failure is not None:
        raise failure
    return False


def _is_in_use(disk: Disk, path: str, settings: BrokerSettings) -> bool:
    """Return whether a directory is formatted, or holds logs although meta.properties is gone.

    Formatting such a directory would keep the node from noticing that its metadata is lost.
    """
    if disk.exists(f"{path}/{META_PROPERTIES}"):
        return True
    log = f"{path}/{METADATA_LOG}"
    if disk.exists(log) and any(name.endswith(".log") for name in disk.listdir(log)):
        return True
    return disk.exists(path) and bool(partition_names(disk, path, settings))


def _parse(arguments: str) -> Namespace:
    # The list form of a compose file keeps quotation marks as a part of the value.
    quoted = re.fullmatch(QUOTED, arguments.strip())
    lexer = shlex.shlex(quoted[2] if quoted else arguments, posix=True)
    lexer.whitespace_split, lexer.commenters, lexer.escape = True, "", ""  # For passwords.
    try:
        words = list(lexer)
    except ValueError:
        raise OptionError("a quotation mark is not closed") from None
    # A space splits an unquoted password, and the parser's errors would quote the second part.
    if any("SCRAM-SHA-" in word and not re.search(r"(?s)=\[.*]\s*$", word) for word in words):
        raise OptionError(
            "--add-scram needs the form MECHANISM=[name=…,password=…], within quotation marks if "
            "it contains a space"
        )
    parser = _Parser(add_help=False, allow_abbrev=False)
    add_format_options(parser)
    options, unknown = parser.parse_known_args(words)
    if unknown:
        # Anything but the name of an option may be a part of a password.
        name = re.match(r"--?[A-Za-z][A-Za-z-]*", unknown[0])
        raise OptionError(
            f"the option {name[0]} is not supported" if name else "an argument belongs to no option"
        )
    return options


def _imply_quorum(settings: BrokerSettings, options: Namespace) -> None:
    """Make the only controller its own quorum, as it would be without the variable."""
    if not is_sole_voter(settings) or options.initial_controllers or options.no_initial_controllers:
        return
    if not settings.controller_quorum_voters:
        options.standalone = True
    elif not settings.controller_quorum_voters[0].port:
        options.standalone = False  # A node without quorum settings has made up this static voter.


def _new_cluster_id(settings: BrokerSettings, options: Namespace) -> str | None:
    """Return an id for the cluster that this node founds, or None if the node joins a cluster."""
    if voters := initial_voters(settings, options.initial_controllers):
        # All initial voters need the same id. They share this list, whose ids are random.
        return min(uuid_text(voter.directory_id) for voter in voters)
    if options.standalone or is_sole_voter(settings):
        return uuid_text(random_uuid(random_source()))
    return None
