"""Implements the describe and alter actions of `minikafka quotas`."""

import math
from argparse import Namespace
from typing import Final

from minikafka.cli.commands.quotas.arguments import ENTITY_TYPES
from minikafka.cli.connecting.administration import Action, key_values, run_admin
from minikafka.cli.exits import OK, UsageError
from minikafka.cli.terminal.output import print_json, print_table
from minikafka_client import Admin

_Entity = dict[str, str | None]


def run(options: Namespace) -> int:
    return run_admin(options, _ACTIONS)


async def _describe(admin: Admin, options: Namespace) -> int:
    found = await admin.describe_client_quotas(_entity(options))
    found.sort(key=lambda each: [name or "" for name in _names(each[0])])
    shown = [
        (entity, {key: int(n) if n.is_integer() else n for key, n in sorted(quotas.items())})
        for entity, quotas in found
    ]
    if options.json:
        print_json([{"entity": entity, "quotas": quotas} for entity, quotas in shown])
    else:
        rows = [(*_names(entity), *each) for entity, quotas in shown for each in quotas.items()]
        print_table((*ENTITY_TYPES, "quota", "value"), rows)
    return OK


async def _alter(admin: Admin, options: Namespace) -> int:
    changes = {key: _number(key, text) for key, text in key_values(options.set, "--set").items()}
    if not (entity := _entity(options)):
        raise UsageError(
            "specify an entity with --user, --client-id, --ip, --user-defaults, "
            "--client-id-defaults or --ip-defaults"
        )
    if not changes and not options.delete:
        raise UsageError("nothing to change; specify --set or --delete")
    if both := sorted(changes.keys() & options.delete):
        raise UsageError(f"{both[0]} cannot be both set and deleted")
    await admin.alter_client_quotas(
        entity, changes | dict.fromkeys(options.delete), validate_only=options.validate_only
    )
    if options.json:
        print_json({"entity": entity, "changed": sorted({*changes, *options.delete})})
    return OK


def _entity(options: Namespace) -> _Entity:
    given = {kind: getattr(options, kind) for kind in ENTITY_TYPES}
    return {
        kind: None if name is True else name for kind, name in given.items() if name is not None
    }


def _names(entity: _Entity) -> list[str | None]:
    return [entity[kind] or "<default>" if kind in entity else None for kind in ENTITY_TYPES]


def _number(key: str, text: str) -> float:
    try:
        number = float(text)
    except ValueError:
        number = math.nan
    if not math.isfinite(number):
        raise UsageError(f"{key} must be a number, not {text!r}")
    return number


_ACTIONS: Final[dict[str, Action]] = {"describe": _describe, "list": _describe, "alter": _alter}
