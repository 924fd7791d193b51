"""Schemas of the DescribeGroups API (key 15), which returns the state, members and assignments of
classic groups.

- Version 3 can include the authorized operations (KIP-430).
- Version 4 adds `group_instance_id` (KIP-345).
- Version 6 returns GROUP_ID_NOT_FOUND for an unknown group, instead of the state Dead (KIP-1043).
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
    since,
)


class DescribeGroupsRequest(Message, api_key=15, versions=(0, 6), flexible=5):
    groups: list[String] = FRESH
    include_authorized_operations: Annotated[Bool, since(3)] = False


class DescribeGroupsResponse(Message, api_key=15, versions=(0, 6), flexible=5):
    throttle_time_ms: Annotated[Int32, since(1), ignorable] = 0
    groups: list[DescribedGroup] = FRESH


class DescribedGroup(Struct):
    error_code: Int16 = 0
    error_message: Annotated[String | None, since(6)] = None
    group_id: String = ""
    group_state: String = ""
    # This is empty for a group that only stores offsets.
    protocol_type: String = ""
    # The selected protocol, such as the assignor "range". It is empty unless the group is stable.
    protocol_data: String = ""
    members: list[DescribedGroupMember] = FRESH
    # Bit n is set if the caller is allowed `AclOperation` n. The default means "not computed".
    authorized_operations: Annotated[Int32, since(3)] = -0x80000000


class DescribedGroupMember(Struct):
    member_id: String = ""
    group_instance_id: Annotated[String | None, since(4), ignorable] = None
    client_id: String = ""
    client_host: String = ""
    member_metadata: Bytes = b""
    member_assignment: Bytes = b""
