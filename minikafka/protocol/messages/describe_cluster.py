"""Schemas of the DescribeCluster API (key 60), which returns the cluster id and either the brokers
or the controllers (KIP-700, KIP-919).

- Version 1 adds `endpoint_type` to choose between brokers and controllers, and can return
  MISMATCHED_ENDPOINT_TYPE and UNSUPPORTED_ENDPOINT_TYPE.
- Version 2 can include fenced brokers (KIP-1073).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Bool, Int8, Int16, Int32, Message, String, Struct, since


class DescribeClusterRequest(Message, api_key=60, versions=(0, 2), flexible=0):
    include_cluster_authorized_operations: Bool = False
    endpoint_type: Annotated[Int8, since(1)] = 1
    include_fenced_brokers: Annotated[Bool, since(2)] = False


class DescribeClusterResponse(Message, api_key=60, versions=(0, 2), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = None
    endpoint_type: Annotated[Int8, since(1)] = 1
    cluster_id: String = ""
    controller_id: Int32 = -1
    brokers: list[DescribeClusterBroker] = FRESH
    # Bit n is set if the caller is allowed `AclOperation` n. The default means "not computed".
    cluster_authorized_operations: Int32 = -0x80000000


class DescribeClusterBroker(Struct):
    broker_id: Int32 = 0
    host: String = ""
    port: Int32 = 0
    # The node's `broker.rack`, if it is set.
    rack: String | None = None
    is_fenced: Annotated[Bool, since(2)] = False
