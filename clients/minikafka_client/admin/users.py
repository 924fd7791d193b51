"""The SCRAM credentials of users, for the admin client (KIP-554)."""

from __future__ import annotations

from collections.abc import Iterable

from minikafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from minikafka.protocol.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    UserName,
)
from minikafka.protocol.scram import (
    MAX_ITERATIONS,
    MIN_ITERATIONS,
    SCRAM_BY_NAME,
    SCRAM_BY_NUMBER,
    ScramMechanism,
)
from minikafka.runtime.entropy import new_nonce
from minikafka_client.admin.calls import AdminCalls, check
from minikafka_client.errors import ConfigError


class UserAdmin(AdminCalls):
    """Part of `Admin`. Each call raises BrokerError, Timeout.

    A user has at most one credential for each mechanism, SCRAM-SHA-256 and SCRAM-SHA-512.
    """

    async def upsert_scram_credential(
        self,
        user: str,
        mechanism: str,
        password: str,
        *,
        iterations: int = MIN_ITERATIONS,
        timeout_ms: float | None = None,
    ) -> None:
        """Set a password. Only its salted hash is sent, but that is enough to log in: use TLS."""
        scram, salt = _mechanism(mechanism), new_nonce().encode()
        if not password:
            raise ConfigError("the password is empty")
        if not MIN_ITERATIONS <= iterations <= MAX_ITERATIONS:
            raise ConfigError(
                f"iterations is {iterations}, not {MIN_ITERATIONS} to {MAX_ITERATIONS}"
            )
        upsertion = ScramCredentialUpsertion(
            name=user,
            mechanism=scram.number,
            iterations=iterations,
            salt=salt,
            salted_password=scram.salted_password(password.encode(), salt, iterations),
        )
        await self._alter_user(AlterUserScramCredentialsRequest(upsertions=[upsertion]), timeout_ms)

    async def delete_scram_credential(
        self, user: str, mechanism: str, *, timeout_ms: float | None = None
    ) -> None:
        """RESOURCE_NOT_FOUND if there is none. Connections that have logged in stay open."""
        deletion = ScramCredentialDeletion(name=user, mechanism=_mechanism(mechanism).number)
        await self._alter_user(AlterUserScramCredentialsRequest(deletions=[deletion]), timeout_ms)

    async def describe_scram_credentials(
        self, users: Iterable[str] | None = None, *, timeout_ms: float | None = None
    ) -> dict[str, dict[str, int]]:
        """Iterations by user and mechanism, by default of all users.

        RESOURCE_NOT_FOUND for a user that is named and has no credential.
        """

        def read(answer: DescribeUserScramCredentialsResponse) -> dict[str, dict[str, int]]:
            check(answer.error_code, "users", answer.error_message)
            found = {}
            for each in answer.results:
                check(each.error_code, f"user {each.user}", each.error_message)
                found[each.user] = {
                    SCRAM_BY_NUMBER[info.mechanism].name: info.iterations
                    for info in each.credential_infos
                }
            return found

        if isinstance(users, str):
            raise ConfigError("users is a list of names")
        names = None if users is None else [UserName(name=each) for each in dict.fromkeys(users)]
        deadline = self._deadline(timeout_ms)
        if names == []:  # which a broker takes for all
            return {}
        request = DescribeUserScramCredentialsRequest(users=names)
        return await self._ask(request, DescribeUserScramCredentialsResponse, read, deadline)

    async def _alter_user(
        self, request: AlterUserScramCredentialsRequest, timeout_ms: float | None
    ) -> None:
        def read(answer: AlterUserScramCredentialsResponse) -> None:
            for each in answer.results:
                check(each.error_code, f"user {each.user}", each.error_message)

        await self._ask(
            request, AlterUserScramCredentialsResponse, read, self._deadline(timeout_ms)
        )


def _mechanism(name: str) -> ScramMechanism:
    if name not in SCRAM_BY_NAME:
        # Not quoted: with the arguments mixed up it is the password.
        raise ConfigError(f"the mechanism is one of {', '.join(SCRAM_BY_NAME)}")
    return SCRAM_BY_NAME[name]
