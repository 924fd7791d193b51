"""Schemas of the CreateAcls API (key 30), which creates ACLs.

- Version 1 distinguishes literal resource names from prefixes.
- Version 3 covers ACLs on users, which control access to their delegation tokens.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int8, Int16, Int32, Message, String, Struct


class CreateAclsRequest(Message, api_key=30, versions=(1, 3), flexible=2):
    creations: list[AclCreation] = FRESH


class AclCreation(Struct):
    resource_type: Int8 = 0
    resource_name: String = ""
    resource_pattern_type: Int8 = 3
    principal: String = ""
    host: String = ""
    # The values of these two fields are `AclOperation` and `PermissionType` in `protocol.acls`.
    operation: Int8 = 0
    permission_type: Int8 = 0


class CreateAclsResponse(Message, api_key=30, versions=(1, 3), flexible=2):
    throttle_time_ms: Int32 = 0
    results: list[AclCreationResult] = FRESH


class AclCreationResult(Struct):
    error_code: Int16 = 0
    error_message: String | None = ""
