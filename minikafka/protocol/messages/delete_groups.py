"""Schemas of the DeleteGroups API (key 42), which deletes groups that have no members.

- Version 3 adds an error message to each result.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int16, Int32, Message, String, Struct, ignorable, since


class DeleteGroupsRequest(Message, api_key=42, versions=(0, 3), flexible=2):
    groups_names: list[String] = FRESH


class DeleteGroupsResponse(Message, api_key=42, versions=(0, 3), flexible=2):
    throttle_time_ms: Int32 = 0
    results: list[DeletableGroupResult] = FRESH


class DeletableGroupResult(Struct):
    group_id: String = ""
    error_code: Int16 = 0
    error_message: Annotated[String | None, since(3), ignorable] = None
