"""Prepares a test node for startup by validating its options and formatting its directories."""

from __future__ import annotations

from random import Random

from minikafka.protocol.apis import valid_versions
from minikafka.protocol.records.metadata.feature_level_record import FeatureLevelRecord
from minikafka.runtime.disk import Disk
from minikafka.runtime.entropy import random_uuid
from minikafka.server.log.formats.checkpoints import META_PROPERTIES, MetaProperties
from minikafka.server.metadata.features import BOOTSTRAP_LEVELS, SUPPORTED
from minikafka.server.raft_runtime.storage import FirstMetadata, format_directory
from minikafka.server.settings.broker import BrokerSettings, unknown_keys
from minikafka.server.settings.declare import SettingError
from minikafka.testing.ipc.specs import NodeSpec
from minikafka.testing.ipc.topic_fields import api_title


def check_spec(spec: NodeSpec) -> BrokerSettings:
    """Validate the node's settings, feature levels and API versions, and return the parsed
    settings.

    Raises ValueError for an invalid value. An unknown key raises too, although a normal broker only
    warns about it.
    """
    for key, meant in unknown_keys(spec.config):
        hint = f"; did you mean {meant}?" if meant else ""
        raise ValueError(f"there is no broker setting {key}{hint}")
    known = dict(BOOTSTRAP_LEVELS)
    for name, level in spec.features.items():
        if name not in known:
            raise ValueError(f"there is no feature {name}; the features are {', '.join(known)}")
        _require_between(name, level, *SUPPORTED[name])
    for api, version in spec.api_versions.items():
        if version is not None:
            _require_between(f"the version of {api_title(api)}", version, *valid_versions(api))
    try:
        return BrokerSettings.parse(spec.config)
    except SettingError as error:
        raise ValueError(str(error)) from error


def _require_between(what: str, value: int, lowest: int, highest: int) -> None:
    if value not in range(lowest, highest + 1):
        raise ValueError(f"{what} must be from {lowest} to {highest}, not {value!r}")


def format_node(
    spec: NodeSpec, settings: BrokerSettings, disk: Disk, random: Random, wall_ms: int
) -> None:
    """Format the node's unformatted directories with the feature levels that the
    test has chosen.
    """
    levels = {**dict(BOOTSTRAP_LEVELS), **spec.features}
    records = [FeatureLevelRecord(name=name, feature_level=n) for name, n in levels.items() if n]
    first = FirstMetadata(records, None, wall_ms)
    for path, metadata in ((spec.config["metadata.log.dir"], first), (settings.log_dirs[0], None)):
        if not disk.exists(f"{path}/{META_PROPERTIES}"):
            meta = MetaProperties(spec.node_id, spec.cluster_id, random_uuid(random))
            format_directory(disk, path, meta, metadata)
