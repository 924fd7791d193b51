"""Schemas of the ListGroups API (key 16), which lists the groups that a broker coordinates.

- Version 1 reports a quota's delay in `throttle_time_ms`.
- Version 4 adds `states_filter` (KIP-518).
- Version 5 adds `types_filter` (KIP-848).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int16, Int32, Message, String, Struct, ignorable, since


class ListGroupsRequest(Message, api_key=16, versions=(0, 5), flexible=3):
    # A group must pass both filters. An empty filter passes every group.
    states_filter: Annotated[list[String], since(4)] = FRESH
    types_filter: Annotated[list[String], since(5)] = FRESH


class ListGroupsResponse(Message, api_key=16, versions=(0, 5), flexible=3):
    throttle_time_ms: Annotated[Int32, since(1), ignorable] = 0
    error_code: Int16 = 0
    groups: list[ListedGroup] = FRESH


class ListedGroup(Struct):
    group_id: String = ""
    protocol_type: String = ""
    group_state: Annotated[String, since(4), ignorable] = ""
    group_type: Annotated[String, since(5), ignorable] = ""
