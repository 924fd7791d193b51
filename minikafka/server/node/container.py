"""File access and logging for a node that is configured through the environment variables of
Kafka's container images.
"""

import logging
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import batched
from typing import Final

from minikafka.runtime.descriptors import lacks_descriptors
from minikafka.runtime.disk.absence import path_exists
from minikafka.server.node.banner import Addresses
from minikafka.server.node.configuration_files import (
    GENERATED,
    read_text,
    write_properties,
    write_text,
)
from minikafka.server.node.image_secrets import image_secrets
from minikafka.server.node.process import Announcement
from minikafka.server.node.volumes import is_writable, stored_properties
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.environment import HEALTH_FILE
from minikafka.server.settings.environment.bitnami import CONFIG
from minikafka.server.settings.environment.data_directory import BITNAMI_DATA, DataDirectory
from minikafka.server.settings.environment.translation import Sources, Translation, translate
from minikafka.server.settings.mounts import MOUNT_TABLE
from minikafka.text.cluster_ids import names_cluster
from minikafka.text.text_file import TextFileError

_NAMES_PER_LINE: Final = 40

_LOG = logging.getLogger("minikafka.settings")
_BROKER_LOG = logging.getLogger("minikafka.broker")


class LocalFiles:
    """The `Files` of the local file system."""

    def exists(self, path: str) -> bool:
        try:
            return path_exists(path)
        except PermissionError:
            return False  # If the node needs this path, a later check explains the permissions.

    def read(self, path: str, *, is_properties: bool = False) -> str:
        return read_text(path, is_properties=is_properties)

    def is_writable(self, directory: str) -> bool:
        return is_writable(directory)

    def real_path(self, path: str) -> str:
        return os.path.realpath(path)

    def mount_table(self) -> str:
        try:
            # The table contains paths of the host, which can have any encoding.
            with open(MOUNT_TABLE, "rb") as file:
                return os.fsdecode(file.read())
        except OSError as error:
            if lacks_descriptors(error):  # Without the table, the node could overlook its volume.
                raise
            return ""  # This is not Linux, or /proc is not mounted.


def translate_environment(
    environ: Mapping[str, str],
    from_file: Mapping[str, str] | None,
    overrides: Mapping[str, str],
    defaults: Mapping[str, str],
) -> Translation:
    """Translate the environment variables of Kafka's container images into a node's settings, and
    read the files that they refer to from the local file system.
    """
    sources = Sources(from_file, overrides, defaults, *image_secrets(environ))
    return translate(environ, sources, LocalFiles())


def prepare(
    translation: Translation, settings: BrokerSettings, announce: Announcement | None
) -> Announcement:
    """Log warnings about the environment variables. In a container, also report the data
    directory, and create the files that scripts for Bitnami's image expect.

    Return a callback for the moment when the node is ready. It signals readiness to the container's
    health check and to scripts that watch the log, and then calls `announce`.
    """

    def announce_ready(
        clients: Addresses, controllers: Addresses, log_dirs: Sequence[str], metrics: str | None
    ) -> str:
        _report_ready(translation, settings.node_id, metrics)
        return "" if announce is None else announce(clients, controllers, log_dirs, metrics)

    _report_variables(translation)
    if translation.data_directory is not None:
        _prepare_data_directory(translation.data_directory)
    _report_other_cluster_id(translation, settings.log_dirs[0])
    if translation.in_image and translation.client_settings:
        _write_client_settings(translation.client_settings)
    return announce_ready


def _report_variables(translation: Translation) -> None:
    if translation.keeps_startup_lines:
        for logger in (_LOG, _BROKER_LOG):
            logger.setLevel(logging.INFO)
        _LOG.info("KAFKA_LOG4J_ROOT_LOGLEVEL does not hide the lines about startup and shutdown")
    for text in translation.warnings:
        _LOG.warning("%s", text)
    for some in batched(translation.ignored, _NAMES_PER_LINE, strict=False):
        names = ", ".join(some)
        _LOG.warning("ignoring these environment variables, which have no effect: %s", names)


def _prepare_data_directory(directory: DataDirectory) -> None:
    _LOG.info("storing the data in %s, because %s", directory.path, directory.reason)
    if not directory.is_mounted:
        _LOG.info("the data is in the container itself, and is lost if the container is replaced")
    if not directory.needs_bitnami_link or os.path.realpath(BITNAMI_DATA) == directory.path:
        return
    # The image cannot contain the link, because Docker would copy it into a new volume.
    try:
        with suppress(FileNotFoundError):
            os.rmdir(BITNAMI_DATA)
        os.symlink(directory.path, BITNAMI_DATA)
    except OSError as error:
        _LOG.info("%s cannot become a link to %s: %s", BITNAMI_DATA, directory.path, error.strerror)


def _report_other_cluster_id(translation: Translation, path: str) -> None:
    if translation.cluster_id is None:
        return
    try:
        stored = stored_properties(path).get("cluster.id")
    except OSError:
        return  # The start reads the file again, and reports a lasting error.
    if stored and not names_cluster(translation.cluster_id, stored.strip()):
        _LOG.warning(
            "ignoring %s, because the directory %s already belongs to a different cluster, %s",
            translation.cluster_id_variable,
            path,
            stored,
        )


def _write_client_settings(settings: Mapping[str, str]) -> None:
    for path in (f"{CONFIG}/producer.properties", f"{CONFIG}/consumer.properties"):
        try:
            # The image's own file is empty or was generated. Any other file is the operator's.
            if GENERATED.startswith(read_text(path, is_properties=True)[: len(GENERATED)]):
                write_properties(path, settings)
        except (OSError, TextFileError) as error:
            _LOG.warning(
                "cannot write a properties file for the container's command-line clients: %s", error
            )


def _report_ready(translation: Translation, node_id: int, metrics_address: str | None) -> None:
    if translation.replaces_zookeeper:
        # Scripts that were written for such a broker wait for this line.
        _BROKER_LOG.info("[KafkaServer id=%d] started", node_id)
    if translation.in_image:
        try:
            write_text(HEALTH_FILE, f"{metrics_address or ''}\n")
        except OSError as error:
            _LOG.warning("the health check will fail: %s", error)
