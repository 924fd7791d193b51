"""The admin client's methods for the SCRAM credentials of users (KIP-554)."""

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
    """The SCRAM credential methods of `Admin`.

    A user has at most one credential for each of SCRAM-SHA-256 and SCRAM-SHA-512.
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
        """Create or replace a user's password for one SCRAM mechanism.

        Only the salted hash of the password is sent. That hash is enough to authenticate as the
        user, so call this method over TLS.

        Args:
            user: The name of the user.
            mechanism: `"SCRAM-SHA-256"` or `"SCRAM-SHA-512"`.
            password: The new password.
            iterations: The number of hash iterations, from 4,096 (the default) to 16,384.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            ConfigError: The mechanism is unknown, the password is empty, or `iterations` is out of
                range.
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        scram, salt = _mechanism(mechanism), new_nonce().encode()
        if not password:
            raise ConfigError("the password is empty")
        if not MIN_ITERATIONS <= iterations <= MAX_ITERATIONS:
            raise ConfigError(
                f"iterations is {iterations}, but must be from {MIN_ITERATIONS} to {MAX_ITERATIONS}"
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
        """Delete a user's password for one SCRAM mechanism.

        Connections that have already authenticated stay open.

        Args:
            user: The name of the user.
            mechanism: `"SCRAM-SHA-256"` or `"SCRAM-SHA-512"`.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            ConfigError: The mechanism is unknown.
            BrokerError: The request was rejected. The code is `RESOURCE_NOT_FOUND` if the user has
                no such credential.
            Timeout: The call did not finish within `timeout_ms`.
        """
        deletion = ScramCredentialDeletion(name=user, mechanism=_mechanism(mechanism).number)
        await self._alter_user(AlterUserScramCredentialsRequest(deletions=[deletion]), timeout_ms)

    async def describe_scram_credentials(
        self, users: Iterable[str] | None = None, *, timeout_ms: float | None = None
    ) -> dict[str, dict[str, int]]:
        """List the SCRAM mechanisms for which users have a password.

        Args:
            users: The names of the users. By default all users are described.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The number of hash iterations, by user name and then by mechanism.

        Raises:
            ConfigError: `users` is a string instead of a list of names.
            BrokerError: The request was rejected. The code is `RESOURCE_NOT_FOUND` if one of the
                given users has no credential.
            Timeout: The call did not finish within `timeout_ms`.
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
            raise ConfigError("users must be a list of names, not a string")
        names = None if users is None else [UserName(name=each) for each in dict.fromkeys(users)]
        deadline = self._deadline(timeout_ms)
        if names == []:  # A broker would read an empty list as "all users".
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
        # The message omits the value, which is the password if the caller swapped the arguments.
        raise ConfigError(f"the mechanism must be one of {', '.join(SCRAM_BY_NAME)}")
    return SCRAM_BY_NAME[name]
