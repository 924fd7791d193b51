"""Implements the actions of `minikafka schemas`."""

import sys
from argparse import Namespace
from collections.abc import Awaitable, Callable
from typing import Final

from minikafka.cli.commands.schemas.schema_files import with_references
from minikafka.cli.exits import IncompleteError, UsageError
from minikafka.cli.terminal.confirmation import confirm
from minikafka.cli.terminal.output import print_json, print_message, print_rows, print_table
from minikafka.operations.schema_deletion import delete_schemas, live_versions, plan_schema_deletion
from minikafka.runtime.printable import printable
from minikafka_client.schema_registry import SchemaRegistry


async def _list(registry: SchemaRegistry, options: Namespace) -> None:
    subject, deleted = options.subject, options.deleted
    if subject is None:
        names = await registry.list_subjects(deleted=deleted)
        if options.json:
            print_json(names)
        else:
            sys.stdout.writelines(f"{printable(name)}\n" for name in names)
        return
    live, rows = await live_versions(registry, subject), []
    for number in await registry.list_versions(subject, deleted=deleted):
        found = await registry.get_version(subject, number, deleted=deleted)
        rows.append((number, found.schema_id, found.schema.schema_type, number not in live))
    columns = {"version": "version", "id": "id", "type": "schemaType", "deleted": "deleted"}
    print_rows(columns, rows, as_json=options.json)


async def _show(registry: SchemaRegistry, options: Namespace) -> None:
    if options.id is not None:
        version, schema_id = None, options.id
        schema = await registry.get_schema(schema_id, options.subject)
    elif options.subject is not None:
        found = await registry.get_version(options.subject, options.version or "latest")
        _, version, schema_id, schema = found
    else:
        raise UsageError("specify a SUBJECT or --id")
    if options.json:
        position = {"subject": options.subject, "version": version, "id": schema_id}
        print_json(position | schema.to_json())
        return
    text = schema.text
    if sys.stdout.isatty():
        text = "\n".join(printable(line.expandtabs(4)) for line in text.splitlines())
    sys.stdout.write(text.removesuffix("\n") + "\n")
    for name, subject, number in schema.references:
        print_message(f"This schema needs --reference {name}={subject}:{number}")


async def _register(registry: SchemaRegistry, options: Namespace) -> None:
    subject, normalize = options.subject, options.normalize
    schema = await with_references(registry, options.schema, options.references)
    schema_id = await registry.register(subject, schema, normalize=normalize)
    found = await registry.lag.retry_not_found(
        lambda: registry.lookup(subject, schema, normalize=normalize)
    )
    result = {"subject": subject, "version": found.version, "id": schema_id}
    if options.json:
        print_json(result)
    else:
        print_table(list(result), [list(result.values())])


async def _check(registry: SchemaRegistry, options: Namespace) -> None:
    subject = options.subject
    schema = await with_references(registry, options.schema, options.references)
    reasons = await registry.incompatibilities(subject, schema, options.version)
    if options.json:
        print_json({"subject": subject, "compatible": not reasons, "reasons": reasons})
    if reasons:
        raise IncompleteError([f"the schema is not compatible with {subject}:", *reasons])
    if not await live_versions(registry, subject):
        print_message(f"minikafka schemas: {subject} has no versions to compare the schema with")
    if not options.json:
        sys.stdout.write(f"The schema is compatible with {printable(subject)}.\n")


async def _compatibility(registry: SchemaRegistry, options: Namespace) -> None:
    subject, policy = options.subject, options.policy
    if policy is not None:  # This goes first, because not every registry has policies.
        await registry.set_compatibility_policy(subject, policy)
    if options.set is not None:
        await registry.set_compatibility(subject, options.set)
    level = options.set or await registry.get_compatibility(subject)
    if options.json:
        policy = policy or await registry.get_compatibility_policy(subject)
        print_json({"subject": subject, "compatibility": level, "policy": policy})
    else:
        sys.stdout.write(printable(level) + (f" ({policy})\n" if policy else "\n"))


async def _delete(registry: SchemaRegistry, options: Namespace) -> None:
    subject, permanent = options.subject, options.permanent
    plan = await plan_schema_deletion(registry, subject, options.version, permanent=permanent)
    how = "permanently deleted" if permanent else "soft-deleted"
    if not options.dry_run:
        if permanent:
            warning = "Records that were written with these schemas may become unreadable."
            await confirm(f"This permanently deletes {plan}. {warning}", yes=options.yes)
        await delete_schemas(registry, plan)
    if options.json:
        result = {"subject": subject, "versions": plan.versions, "permanent": permanent}
        print_json(result | {"executed": not options.dry_run})
    else:
        summary = f"Would have {how}" if options.dry_run else how.capitalize()
        sys.stdout.write(f"{summary} {printable(str(plan))}.\n")


ACTIONS: Final[dict[str, Callable[[SchemaRegistry, Namespace], Awaitable[None]]]] = {
    "list": _list,
    "show": _show,
    "describe": _show,
    "register": _register,
    "check": _check,
    "compatibility": _compatibility,
    "delete": _delete,
}
