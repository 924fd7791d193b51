"""Schemas of the DeleteAcls API (key 31), which deletes the ACLs that match the given filters.

- Version 1 distinguishes literal resource names from prefixes.
- Version 3 covers ACLs on users, which control access to their delegation tokens.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int8, Int16, Int32, Message, String, Struct


class DeleteAclsRequest(Message, api_key=31, versions=(1, 3), flexible=2):
    filters: list[DeleteAclsFilter] = FRESH


class DeleteAclsFilter(Struct):
    resource_type_filter: Int8 = 0
    # Each of the three strings is compared only if it is not null.
    resource_name_filter: String | None = ""
    pattern_type_filter: Int8 = 3
    principal_filter: String | None = ""
    host_filter: String | None = ""
    operation: Int8 = 0
    permission_type: Int8 = 0


class DeleteAclsResponse(Message, api_key=31, versions=(1, 3), flexible=2):
    throttle_time_ms: Int32 = 0
    filter_results: list[DeleteAclsFilterResult] = FRESH


class DeleteAclsFilterResult(Struct):
    error_code: Int16 = 0
    error_message: String | None = ""
    matching_acls: list[DeleteAclsMatchingAcl] = FRESH


class DeleteAclsMatchingAcl(Struct):
    error_code: Int16 = 0
    error_message: String | None = ""
    resource_type: Int8 = 0
    resource_name: String = ""
    pattern_type: Int8 = 3
    principal: String = ""
    host: String = ""
    operation: Int8 = 0
    permission_type: Int8 = 0
