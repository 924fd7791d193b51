"""Checks, before the node writes anything, that its data directories are writable and do not hold
the data of a ZooKeeper-based broker.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, nullcontext

from minikafka.runtime.descriptors import lacks_descriptors
from minikafka.server.log.directories.directory import LOCK_FILE
from minikafka.server.log.formats.checkpoints import META_PROPERTIES
from minikafka.server.node.configuration_files import read_properties
from minikafka.server.raft_runtime.storage import METADATA_LOG, StorageError
from minikafka.server.settings.broker import BrokerSettings
from minikafka.text.text_file import TextFileError


def is_formatted(path: str) -> bool:
    return os.access(f"{path}/{META_PROPERTIES}", os.F_OK)


def is_writable(path: str) -> bool:
    return not any(_unwritable(path))


def stored_properties(path: str) -> dict[str, str]:
    """Return the properties in a directory's meta.properties, or an empty dict if the file is
    missing or unreadable. Raises `OSError` if no file descriptor is free.
    """
    try:
        return read_properties(f"{path}/{META_PROPERTIES}")
    except (OSError, TextFileError) as error:
        if lacks_descriptors(error):
            raise
        return {}  # The directory is new, or `prepare_storage` reports the error.


def require_usable(
    settings: BrokerSettings, watched: Callable[[str], AbstractContextManager[object]] = nullcontext
) -> None:
    """Raise `StorageError` if a directory holds a ZooKeeper broker's data or cannot be written.

    If the node has run before, only its metadata directory must be writable, because the node takes
    any other directory offline when it fails. Each directory is accessed within
    `watched(path)`, so that the watchdog can name one that stalls.
    """
    metadata = settings.metadata_directory
    paths = list(dict.fromkeys((metadata, *settings.log_dirs)))
    with watched(metadata):
        # A broker that was migrated to KRaft has a metadata log beside its old meta.properties.
        has_metadata_log = os.access(f"{metadata}/{METADATA_LOG}", os.F_OK)
        has_run = is_formatted(metadata)
    for path in [] if has_metadata_log else paths:
        with watched(path):
            _require_not_from_zookeeper(path)
    for path in [metadata] if has_run else paths:
        with watched(path):
            _require_writable(path)


def _require_not_from_zookeeper(path: str) -> None:
    if _is_from_zookeeper(path):
        raise StorageError(
            f"{path} holds the data of a broker that used ZooKeeper. The topics' metadata is "
            "in ZooKeeper, so minikafka cannot serve this data, and has changed nothing. Use "
            "an empty directory or volume, or migrate to KRaft with Apache Kafka 3.9 first."
        )


def _require_writable(path: str) -> None:
    for blocked in _unwritable(path):
        raise StorageError(
            f"cannot write to the data directory {path}: {blocked} is read-only, or this "
            f"process lacks the permission. Nothing was changed. {_advice(path, blocked)} "
            "On Kubernetes, set fsGroup in the pod's securityContext."
        )


def _advice(path: str, blocked: str) -> str:
    if not os.access(path, os.F_OK):  # `blocked` is then a parent, such as /var/lib.
        return f"Create {path} and make the node's user its owner, or choose another directory."
    owner = os.stat(blocked).st_uid
    return (
        f"Its owner is user {owner}; change the owner, or run as that user (in a compose file: "
        f'user: "{owner}").'
    )


def _is_from_zookeeper(path: str) -> bool:
    stored = stored_properties(path)
    return bool(stored.keys() & {"version", "broker.id"}) and stored.get("version", "0") == "0"


def _unwritable(path: str) -> Iterator[str]:
    """Yield the read-only files and directories that keep this process from creating the data
    directory `path` or writing to it.
    """
    nearest = os.path.abspath(path)
    while not os.access(nearest, os.F_OK) and nearest != (parent := os.path.dirname(nearest)):
        nearest = parent
    # A volume's top directory often is writable for a group, although its contents are not.
    for each in (nearest, f"{path}/{LOCK_FILE}", f"{path}/{METADATA_LOG}"):
        if os.access(each, os.F_OK) and not os.access(each, os.W_OK):
            yield each
