"""Schemas of the DescribeUserScramCredentials API (key 50), which lists the SCRAM credentials of
users (KIP-554).
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int8, Int16, Int32, Message, String, Struct


class DescribeUserScramCredentialsRequest(Message, api_key=50, versions=(0, 0), flexible=0):
    # A request that names nobody selects every user that has a credential.
    users: list[UserName] | None = FRESH


class UserName(Struct):
    name: String = ""


class DescribeUserScramCredentialsResponse(Message, api_key=50, versions=(0, 0), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = ""
    results: list[DescribeUserScramCredentialsResult] = FRESH


class DescribeUserScramCredentialsResult(Struct):
    user: String = ""
    error_code: Int16 = 0
    error_message: String | None = ""
    credential_infos: list[CredentialInfo] = FRESH


class CredentialInfo(Struct):
    mechanism: Int8 = 0
    iterations: Int32 = 0
