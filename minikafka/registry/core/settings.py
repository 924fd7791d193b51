"""Reads and changes the registry's configs (such as the compatibility level) and modes (such as
`READONLY`).

Both can be set for a subject, a schema context or the whole registry, each of which is called a
scope. A subject's settings override those of its context, which override the global settings.
"""

from typing import Any, Final

from minikafka.registry.core.content import Json
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.queries import subject_not_found
from minikafka.registry.core.records import (
    ClearSubject,
    Decision,
    Record,
    RemoveVersion,
    SetConfig,
    SetMode,
)
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import (
    GLOBAL,
    context_of,
    is_in_scope,
    qualified,
    require_valid,
    scopes_of,
    split,
)

LEVEL: Final = "compatibilityLevel"
LEVELS: Final = (
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
)
POLICY: Final = "compatibilityPolicy"
CONFIG_FIELDS: Final = {
    LEVEL: str,
    POLICY: str,
    "normalize": bool,
    "validateFields": bool,
    "validateNewSchemas": bool,
    "validateRules": bool,
    "alias": str,
    "compatibilityGroup": str,
    "defaultMetadata": dict,
    "overrideMetadata": dict,
    "defaultRuleSet": dict,
    "overrideRuleSet": dict,
}
"""The fields of a config with their types."""
_CHOICES: Final = {POLICY: ("STRICT", "LENIENT"), "validateFields": (), "validateRules": ()}
"""The fields of which only some values are implemented. Any field may be empty or false."""

READWRITE: Final = "READWRITE"
IMPORT: Final = "IMPORT"
_READONLY_OVERRIDE: Final = "READONLY_OVERRIDE"
MODES: Final = (READWRITE, "READONLY", _READONLY_OVERRIDE, IMPORT)


def unsupported(config: Json) -> Json:
    """Return the fields of a config that ask for something that the registry does not implement."""
    return {
        name: value
        for name, value in config.items()
        if value and (name not in CONFIG_FIELDS or value not in _CHOICES.get(name, [value]))
    }


def effective_config(state: RegistryState, scope: str) -> Json:
    """Return the config that applies to `scope` (a subject, a schema context or the whole
    registry).

    A field that a subject does not set is inherited from its context, and then from the global
    config. Only `alias` is never inherited.
    """
    config: dict[str, Any] = {LEVEL: state.default_level}
    for each in reversed(scopes_of(scope)):
        config.pop("alias", None)
        config |= state.configs.get(each, {})
    return config


def config_of(state: RegistryState, scope: str, *, inherited: bool = False) -> Json:
    """Return the config of `scope` (a subject, a schema context or the whole registry).

    If `inherited` is true, inherited fields are included. Otherwise, the result has only the fields
    that are set on `scope` itself, plus the effective compatibility level. In that case,
    `LEVEL_NOT_CONFIGURED` is raised for a subject or a context that has no config of its own.
    """
    config = effective_config(state, scope)
    if not inherited and scope != GLOBAL:
        if scope not in state.configs:
            text = f"Subject '{scope}' does not have subject-level compatibility configured"
            raise RegistryError(Code.LEVEL_NOT_CONFIGURED, text)
        config = {LEVEL: config[LEVEL], **state.configs[scope]}
    shown = CONFIG_FIELDS.keys() - unsupported(config).keys()
    return {name: value for name, value in config.items() if name in shown}


def resolve_alias(state: RegistryState, subject: str) -> str:
    """Return the subject for which `subject` is an alias, or else `subject` itself."""
    alias = state.configs.get(subject, {}).get("alias")
    return qualified(alias, context_of(subject)) if alias else subject


def update_config(state: RegistryState, scope: str, changes: Json) -> Decision[None]:
    """Apply `changes` to the config of `scope` (a subject, a schema context or the whole registry).

    A field whose new value is None or empty is removed from the config.
    """
    require_valid(scope, may_be_context=True)
    require_writable(state, scope)
    if changes.get("alias") and not split(scope)[1]:
        raise RegistryError(Code.INVALID_SUBJECT, "Only a subject can have the field 'alias'.")
    merged = {**state.configs.get(scope, {}), **changes}
    config = {name: value for name, value in merged.items() if value not in (None, "", {})} or None
    return Decision([] if config == state.configs.get(scope) else [SetConfig(scope, config)], None)


def delete_config(state: RegistryState, scope: str) -> Decision[Json]:
    """Remove the config that is set on `scope` (a subject, a schema context or the whole registry).

    The result is the config as it was before the removal.
    """
    if scope != GLOBAL and scope not in state.configs:
        raise subject_not_found(scope)
    require_writable(state, scope)
    records = [SetConfig(scope, None)] if scope in state.configs else []
    return Decision(records, config_of(state, scope))


def effective_mode(state: RegistryState, scope: str) -> str:
    modes = [state.modes[each] for each in scopes_of(scope) if each in state.modes]
    return _READONLY_OVERRIDE if _READONLY_OVERRIDE in modes else next(iter(modes), READWRITE)


def mode_of(state: RegistryState, scope: str, *, inherited: bool = False) -> str:
    """Return the mode, such as `READONLY`, of `scope` (a subject, a schema context or the whole
    registry).

    If `inherited` is true, return the effective mode, which may be inherited. Otherwise, raise
    `MODE_NOT_CONFIGURED` for a subject or a context that has no mode of its own.
    """
    if inherited or scope == GLOBAL:
        return effective_mode(state, scope)
    if scope not in state.modes:
        text = f"Subject '{scope}' does not have subject-level mode configured"
        raise RegistryError(Code.MODE_NOT_CONFIGURED, text)
    return state.modes[scope]


def require_writable(state: RegistryState, scope: str) -> None:
    """Raise `NOT_PERMITTED` if `scope` (a subject, a schema context or the whole registry) is in
    read-only mode, whether that mode is its own or inherited.
    """
    if effective_mode(state, scope) not in (READWRITE, IMPORT):
        name = "The registry" if scope == GLOBAL else f"Subject {scope}"
        raise RegistryError(Code.NOT_PERMITTED, f"{name} is in read-only mode")


def set_mode(state: RegistryState, scope: str, mode: str, *, force: bool = False) -> Decision[None]:
    """Set the mode, such as `READONLY`, of `scope` (a subject, a schema context or the whole
    registry).

    Without `force`, switching to `IMPORT` is allowed only if all schema versions in `scope` have
    been deleted. Soft-deleted versions are then removed permanently, so that they cannot conflict
    with the imported ids and version numbers. For the whole registry, this covers only the default
    context.
    """
    require_valid(scope, may_be_context=True)
    records: list[Record] = []
    if mode == IMPORT and effective_mode(state, scope) != IMPORT and not force:
        existing = state.in_scope(scope)
        if not all(each.is_deleted for each in existing):
            text = "Cannot import since found existing subjects. Delete them, or set force=true."
            raise RegistryError(Code.NOT_PERMITTED, text)
        leaving = {(each.subject, each.version) for each in existing}
        for each in existing:
            if any((r.subject, r.version) not in leaving for r in state.referring_to(each)):
                text = f"Cannot import since {each.subject} is still referenced. Set force=true."
                raise RegistryError(Code.NOT_PERMITTED, text)
        # Unlike ClearSubject, the tombstones let compaction remove the versions.
        records += [RemoveVersion(each.subject, each.version) for each in existing]
        records.append(ClearSubject(scope))
    if state.modes.get(scope) != mode:
        records.append(SetMode(scope, mode))
    return Decision(records, None)


def delete_mode(state: RegistryState, scope: str, *, recursive: bool = False) -> Decision[str]:
    """Remove the mode, such as `READONLY`, that is set on `scope` (a subject, a schema context or
    the whole registry).

    With `recursive`, the modes of a context's subjects are removed too. The result is the mode as
    it was before the removal.
    """
    if scope != GLOBAL and scope not in state.modes and not recursive:
        raise subject_not_found(scope)
    scopes = [s for s in state.modes if s == scope or (recursive and is_in_scope(s, scope))]
    mode = mode_of(state, scope, inherited=scope not in state.modes)
    return Decision([SetMode(each, None) for each in scopes], mode)
