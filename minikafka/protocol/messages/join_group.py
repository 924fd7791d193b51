"""Schemas of the JoinGroup API (key 11), which a member uses to join a classic group or to rejoin
it during a rebalance.

- Version 1 separates `rebalance_timeout_ms` from the session timeout (KIP-62).
- Version 4 makes a new member retry with the member id that the coordinator assigns (KIP-394).
- Version 5 adds `group_instance_id`, so that static members keep their membership across restarts
  (KIP-345).
- Version 7 returns `protocol_type` (KIP-559).
- Version 8 adds `reason` (KIP-800).
- Version 9 adds `skip_assignment`, so that a returning static leader need not reassign partitions
  (KIP-814).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Bool,
    Bytes,
    Int16,
    Int32,
    Message,
    String,
    Struct,
    ignorable,
    null_since,
    since,
)


class JoinGroupRequest(Message, api_key=11, versions=(0, 9), flexible=6):
    group_id: String = ""
    # Each heartbeat restarts this timer. When it expires, the member is removed.
    session_timeout_ms: Int32 = 0
    # A rebalance waits for missing members for up to the largest such value in the group.
    rebalance_timeout_ms: Annotated[Int32, since(1), ignorable] = -1
    member_id: String = ""
    group_instance_id: Annotated[String | None, since(5)] = None
    # All members must send the same type. Consumers send "consumer".
    protocol_type: String = ""
    protocols: list[JoinGroupRequestProtocol] = FRESH
    reason: Annotated[String | None, since(8), ignorable] = None


class JoinGroupRequestProtocol(Struct):
    name: String = ""
    metadata: Bytes = b""


class JoinGroupResponse(Message, api_key=11, versions=(0, 9), flexible=6):
    throttle_time_ms: Annotated[Int32, since(2), ignorable] = 0
    error_code: Int16 = 0
    generation_id: Int32 = -1
    protocol_type: Annotated[String | None, since(7), ignorable] = None
    protocol_name: Annotated[String | None, null_since(7)] = ""
    leader: String = ""
    skip_assignment: Annotated[Bool, since(9)] = False
    member_id: String = ""
    members: list[JoinGroupResponseMember] = FRESH


class JoinGroupResponseMember(Struct):
    member_id: String = ""
    group_instance_id: Annotated[String | None, since(5), ignorable] = None
    metadata: Bytes = b""
