"""Plans the removal of ACLs, and changes SCRAM credentials."""

from collections.abc import Iterable, Mapping
from functools import partial

from minikafka.operations.changes import apply_steps
from minikafka_client import Acl, AclFilter, Admin, BrokerError, ErrorCode


async def matching_acls(admin: Admin, filters: Iterable[AclFilter]) -> list[Acl]:
    return sorted({acl for each in filters for acl in await admin.describe_acls(each)})


async def change_credentials(
    admin: Admin, user: str, changes: Mapping[str, tuple[str, int] | None]
) -> None:
    """Set a user's password and iterations for each SCRAM mechanism, or delete them for None.

    Kafka accepts only one change per user in a request. If a credential to delete does not exist,
    this raises `RESOURCE_NOT_FOUND` before the first change.
    """
    if len(changes) > 1 and None in changes.values():
        existing = (await admin.describe_scram_credentials([user]))[user]
        for mechanism, credential in changes.items():
            if credential is None and mechanism not in existing:
                raise BrokerError(ErrorCode.RESOURCE_NOT_FOUND, f"{mechanism} of user {user}")
    steps = {
        mechanism: partial(admin.delete_scram_credential, user, mechanism)
        if new is None
        else partial(admin.upsert_scram_credential, user, mechanism, new[0], iterations=new[1])
        for mechanism, new in changes.items()
    }
    await apply_steps(steps, "changed")
