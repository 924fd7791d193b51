"""Schemas of the ApiVersions API (key 18), which returns the APIs, versions and features that a
node supports.

A client must be able to read the response before it knows the node's versions (KIP-511). The
response header therefore never has tagged fields, and a request of an unknown version is answered
in version 0.

- Version 3 adds the client's software name and version, and the features of the node and the
  cluster (KIP-584).
- Version 4 also lists features whose minimum version is 0 (KAFKA-17011).
- Version 5 lets the client name the cluster and the node that it expects to reach (KIP-1242).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Bool,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    ignorable,
    since,
    tag,
)


class ApiVersionsRequest(Message, api_key=18, versions=(0, 5), flexible=3):
    client_software_name: Annotated[String, since(3), ignorable] = ""
    client_software_version: Annotated[String, since(3), ignorable] = ""
    # With `node_id`, this detects an address that now leads elsewhere. A client sets both or
    # neither.
    cluster_id: Annotated[String | None, since(5), ignorable] = None
    node_id: Annotated[Int32, since(5), ignorable] = -1


class ApiVersionsResponse(Message, api_key=18, versions=(0, 5), flexible=3):
    error_code: Int16 = 0
    api_keys: list[ApiVersion] = FRESH
    throttle_time_ms: Annotated[Int32, since(1), ignorable] = 0
    # These are the levels that this node could run, whichever the cluster has chosen.
    supported_features: Annotated[list[SupportedFeatureKey], tag(0, 3), ignorable] = FRESH
    # A node sends the offset of its metadata image, so a higher value is newer. -1 means unknown.
    finalized_features_epoch: Annotated[Int64, tag(1, 3), ignorable] = -1
    finalized_features: Annotated[list[FinalizedFeatureKey], tag(2, 3), ignorable] = FRESH
    # minikafka never sets this, because it cannot migrate from ZooKeeper.
    zk_migration_ready: Annotated[Bool, tag(3, 3), ignorable] = False


class ApiVersion(Struct):
    api_key: Int16 = 0
    min_version: Int16 = 0
    max_version: Int16 = 0


class SupportedFeatureKey(Struct):
    name: String = ""
    min_version: Int16 = 0
    max_version: Int16 = 0


class FinalizedFeatureKey(Struct):
    name: String = ""
    # A feature has one finalized level, which the node puts into both fields.
    max_version_level: Int16 = 0
    min_version_level: Int16 = 0
