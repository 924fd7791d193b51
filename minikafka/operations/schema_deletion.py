"""Plans and applies the deletion of a subject, or of one of its versions, in a schema registry."""

from functools import partial
from typing import NamedTuple

from minikafka.operations.changes import apply_steps
from minikafka.operations.errors import OperationError
from minikafka_client import SchemaRegistryError
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.lag import is_not_found


class SchemaDeletion(NamedTuple):
    """The versions that a deletion removes. `version` is None if it removes the whole subject."""

    subject: str
    version: int | None
    versions: list[int]
    is_permanent: bool
    has_live_versions: bool

    def __str__(self) -> str:
        numbers = ",".join(map(str, self.versions))
        return f"version{'s' if len(self.versions) > 1 else ''} {numbers} of {self.subject}"


async def plan_schema_deletion(
    registry: SchemaRegistry, subject: str, version: int | str | None, *, permanent: bool
) -> SchemaDeletion:
    """Resolve `version`, which is a number, "latest", or None for all versions.

    Raises OperationError if the subject has no such version.
    """
    versions = await registry.list_versions(subject, deleted=permanent)
    if version is not None:
        # As in the registry, the latest version of a permanent deletion may be a soft-deleted one.
        version = max(versions) if version == "latest" else int(version)
        if version not in versions:
            others = ",".join(map(str, versions))
            raise OperationError(f"{subject} has no version {version}, only {others}")
        versions = [version]
    has_live = not set(versions).isdisjoint(await live_versions(registry, subject))
    return SchemaDeletion(subject, version, versions, permanent, has_live)


async def delete_schemas(registry: SchemaRegistry, plan: SchemaDeletion) -> None:
    """Apply a plan. Raises OperationError if it would now delete other versions than planned."""
    subject, version = plan.subject, plan.version
    if plan != await plan_schema_deletion(registry, subject, version, permanent=plan.is_permanent):
        raise OperationError(f"nothing was deleted, because {subject} has changed in the meantime")
    delete = (
        partial(registry.delete_subject, subject)
        if version is None
        else partial(registry.delete_version, subject, version)
    )
    # A registry permanently deletes only what is already soft-deleted.
    steps = {str(plan): delete} if plan.has_live_versions else {}
    if plan.is_permanent:
        steps[f"{plan}, permanently"] = partial(delete, permanent=True)
    await apply_steps(steps, "soft-deleted")


async def live_versions(registry: SchemaRegistry, subject: str) -> list[int]:
    try:
        return await registry.list_versions(subject)
    except SchemaRegistryError as error:
        if not is_not_found(error):
            raise
        return []
