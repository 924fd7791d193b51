"""Implements `kafka-configs` for the entity types `users`, `clients` and `ips`, whose configs are
quotas and SCRAM credentials.
"""

import re
from typing import Final

from minikafka.cli.exits import UsageError
from minikafka.operations.access import change_credentials
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.scram import MIN_ITERATIONS, SCRAM_BY_NAME
from minikafka.scripts.java import in_hash_order
from minikafka.server.settings.kinds import double_text
from minikafka_client import Admin, BrokerError

Entity = dict[str, str | None]
"""A name for each entity type. An empty name is the type's default, and None means all names."""
Changes = dict[str, str | None]
"""The new value of each config, or None to remove it."""

QUOTA_TYPES: Final = {"users": "user", "clients": "client-id", "ips": "ip"}
_LABELS: Final = {"user": "user-principal", "client-id": "client-id", "ip": "ip"}


async def describe(admin: Admin, entity: Entity) -> None:
    kinds = {QUOTA_TYPES[kind] for kind in entity}
    lines = []
    for names, quotas in await admin.describe_client_quotas(_components(entity)):
        if names.keys() == kinds:
            owner = ", ".join(
                f"the default {label}" if names[kind] is None else f"{label} '{names[kind]}'"
                for kind, label in _LABELS.items()
                if kind in names
            )
            keys = in_hash_order(quotas, buckets=2)
            values = ", ".join(f"{key}={double_text(quotas[key])}" for key in keys)
            lines.append(f"Quota configs for {owner} are {values}")
    for line in sorted(lines):
        print(line)
    if list(entity) == ["users"] and entity["users"] != "":
        await _describe_credentials(admin, entity["users"])


async def _describe_credentials(admin: Admin, name: str | None) -> None:
    try:
        users = await admin.describe_scram_credentials(None if name is None else [name])
    except BrokerError as error:
        if error.code is not ErrorCode.RESOURCE_NOT_FOUND:
            raise
        return
    for user, mechanisms in users.items():
        listed = ", ".join(f"{each}=iterations={count}" for each, count in mechanisms.items())
        print(f"SCRAM credential configs for user-principal '{user}' are {listed}")


async def alter(admin: Admin, entity: Entity, changes: Changes) -> None:
    if changes.keys().isdisjoint(SCRAM_BY_NAME):
        return await _alter_quotas(admin, entity, changes)
    if list(entity) != ["users"] or not (user := entity["users"]):
        raise UsageError("SCRAM credentials can be altered only for one user, who must be named.")
    if not changes.keys() <= SCRAM_BY_NAME.keys():
        raise UsageError(
            "Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using "
            "--bootstrap-server."
        )
    credentials = {k: None if text is None else _credential(k, text) for k, text in changes.items()}
    return await change_credentials(admin, user, credentials)


async def _alter_quotas(admin: Admin, entity: Entity, changes: Changes) -> None:
    components = _components(entity)
    numbers = {key: None if text is None else _number(key, text) for key, text in changes.items()}
    if removed := [key for key, text in changes.items() if text is None]:
        found = await admin.describe_client_quotas(components)
        current = next((quotas for names, quotas in found if names == components), {})
        if missing := [key for key in removed if key not in current]:
            raise UsageError(f"Invalid config(s): {','.join(missing)}")
    await admin.alter_client_quotas(components, numbers)


def _components(entity: Entity) -> dict[str, str | None]:
    return {QUOTA_TYPES[kind]: name or None for kind, name in entity.items() if name is not None}


def _credential(mechanism: str, text: str) -> tuple[str, int]:
    parts = re.fullmatch(r"(?:iterations=(-1|[0-9]{1,9}),)?password=(.*)", text)
    if parts is None:
        raise UsageError(
            f"Invalid credential property {mechanism}: expected [iterations=N,password=PASSWORD]"
        )
    return parts[2], MIN_ITERATIONS if parts[1] in (None, "-1") else int(parts[1])


def _number(key: str, text: str) -> float:
    try:
        return float(text)
    except ValueError:
        raise UsageError(f"Cannot parse quota configuration value for {key}") from None
