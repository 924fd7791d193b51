"""Handler of DescribeUserScramCredentials (key 50, v0; KIP-554).

Credentials are part of the cluster metadata. The response contains only mechanisms and iteration
counts, never keys.
"""

from __future__ import annotations

from collections import Counter

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.describe_user_scram_credentials import (
    CredentialInfo,
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
)
from minikafka.server.dispatch.context import NodeContext
from minikafka.server.dispatch.handlers import handles, per_item
from minikafka.server.security.authorizer.permissions import Permission


def refuse_description(
    context: NodeContext, request: DescribeUserScramCredentialsRequest, error: KafkaError
) -> DescribeUserScramCredentialsResponse:
    """Build a DescribeUserScramCredentials response that reports `error` at the top level and once
    per requested user.

    The per-user results have an empty user name, as in Kafka.
    """
    return DescribeUserScramCredentialsResponse(
        error_code=int(error.code),
        error_message=error.message,
        results=[_unknown("", error) for _ in request.users or ()],
    )


@handles(
    ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS,
    refusal=refuse_description,
    needs=[Permission.DESCRIBE_CLUSTER],
)
def describe_user_scram_credentials(
    context: NodeContext, request: DescribeUserScramCredentialsRequest
) -> DescribeUserScramCredentialsResponse:
    """List the SCRAM mechanisms of the requested users, or of all users if none are named."""
    found: dict[str, list[CredentialInfo]] = {}
    for (user, mechanism), record in context.services.image.scram_credentials.items():
        found.setdefault(user, []).append(
            CredentialInfo(mechanism=mechanism, iterations=record.iterations)
        )
    asked = Counter(user.name for user in request.users or [])

    def describe(user: str) -> DescribeUserScramCredentialsResult:
        if asked[user] > 1:
            raise KafkaError(
                ErrorCode.DUPLICATE_RESOURCE,
                "Cannot describe SCRAM credentials for the same user twice in a single request: "
                f"{user}",
            )
        if user not in found:
            raise KafkaError(
                ErrorCode.RESOURCE_NOT_FOUND,
                f"Attempt to describe a user credential that does not exist: {user}",
            )
        return DescribeUserScramCredentialsResult(user=user, credential_infos=found[user])

    users = dict.fromkeys(asked or found)
    return DescribeUserScramCredentialsResponse(results=per_item(users, describe, _unknown))


def _unknown(user: str, error: KafkaError) -> DescribeUserScramCredentialsResult:
    return DescribeUserScramCredentialsResult(
        user=user, error_code=int(error.code), error_message=error.message
    )
