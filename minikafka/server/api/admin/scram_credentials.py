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
from minikafka.protocol.scram import SCRAM_BY_NUMBER
from minikafka.runtime.slices import Steps
from minikafka.server.dispatch.context import NodeContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.dispatch.long_responses import encode_listing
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
) -> Steps[DescribeUserScramCredentialsResponse]:
    """List the SCRAM mechanisms of the requested users, or of all users if none are named."""
    credentials = context.services.image.scram_credentials
    asked = Counter(user.name for user in request.users or [])

    def describe(user: str) -> DescribeUserScramCredentialsResult | None:
        if asked[user] > 1:
            text = "Cannot describe SCRAM credentials for the same user twice in a single request"
            return _unknown(user, KafkaError(ErrorCode.DUPLICATE_RESOURCE, f"{text}: {user}"))
        found = [
            CredentialInfo(mechanism=mechanism, iterations=record.iterations)
            for mechanism in SCRAM_BY_NUMBER
            if (record := credentials.get((user, mechanism))) is not None
        ]
        if found:
            return DescribeUserScramCredentialsResult(user=user, credential_infos=found)
        text = f"Attempt to describe a user credential that does not exist: {user}"
        return _unknown(user, KafkaError(ErrorCode.RESOURCE_NOT_FOUND, text)) if asked else None

    described = map(describe, asked or dict.fromkeys(user for user, _ in credentials))
    results = yield from encode_listing(context, DescribeUserScramCredentialsResult, described)
    return DescribeUserScramCredentialsResponse(results=results)


def _unknown(user: str, error: KafkaError) -> DescribeUserScramCredentialsResult:
    return DescribeUserScramCredentialsResult(
        user=user, error_code=int(error.code), error_message=error.message
    )
