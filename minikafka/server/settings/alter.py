"""The logic of IncrementalAlterConfigs as pure functions from old configs to new configs.

`apply_operations` applies the four operations of KIP-339. The result is then validated by the rules
of the resource type. Each exception has the protocol's error code in its `error_code` attribute.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from enum import IntEnum
from functools import partial
from typing import Any, ClassVar

from minikafka.server.settings.broker import BrokerSettings, find_setting, unprefixed
from minikafka.server.settings.declare import Setting, SettingError, SettingRequestError
from minikafka.server.settings.dynamic import ONE_LISTENER
from minikafka.server.settings.kinds import LIST_TYPE, has_duplicates
from minikafka.server.settings.references import provider_names, require_no_references
from minikafka.server.settings.resources import (
    group_settings,
    validate_client_metrics_configs,
    validate_group_configs,
)
from minikafka.server.settings.topic import TopicSettings, validate_topic_configs

#: A tuple of (key, operation, value), as in IncrementalAlterConfigsRequest.
Alteration = tuple[str, int, str | None]


class Operation(IntEnum):
    """The operations that IncrementalAlterConfigs can apply to a key."""

    SET = 0
    DELETE = 1
    APPEND = 2
    SUBTRACT = 3


class UnknownOperationError(SettingRequestError):
    """Raised when an IncrementalAlterConfigs request has an unknown operation. As in Kafka, it is
    reported as UNKNOWN_SERVER_ERROR.
    """

    error_code: ClassVar[int] = -1


def apply_operations(
    current: Mapping[str, str],
    operations: Iterable[Alteration],
    definitions: Mapping[str, Setting[Any]],
) -> dict[str, str]:
    """Apply the operations of an IncrementalAlterConfigs request to a resource's `current` configs,
    and return the new configs without validating their values.

    `definitions` determines which keys are lists. APPEND adds an element at the end unless it is
    already present, and starts from the key's default if the key is not set.

    Raises SettingRequestError for a duplicate key, an unknown operation or a missing value, and
    SettingError for APPEND or SUBTRACT on a key that is not a list.
    """
    alterations = list(operations)
    _require_well_formed(alterations)
    altered = dict(current)
    for key, operation, value in alterations:
        if operation == Operation.DELETE:
            altered.pop(key, None)
        elif operation == Operation.SET:
            assert value is not None
            altered[key] = value
        else:
            assert value is not None
            altered[key] = _with_elements(key, operation, value, altered, definitions)
    return altered


def _require_well_formed(alterations: list[Alteration]) -> None:
    counts = Counter(key for key, _, _ in alterations)
    if len(counts) < len(alterations):
        repeated = next(key for key, count in counts.items() if count > 1)
        text = "Error due to duplicate config keys"
        raise SettingRequestError(repeated, None, "one operation per key", text)
    for key, operation, value in alterations:
        if operation not in tuple(Operation):
            text = f"Unknown operation {operation} for {key}"
            raise UnknownOperationError(key, value, "operation 0 to 3", text)
    empty = [key for key, operation, value in alterations if value is None and operation != 1]
    if empty:
        text = f"Null value not supported for : {','.join(empty)}"
        raise SettingRequestError(empty[0], None, "a value", text)


def _with_elements(
    key: str,
    operation: int,
    value: str,
    current: Mapping[str, str],
    definitions: Mapping[str, Setting[Any]],
) -> str:
    declared = definitions.get(key)
    if declared is None or declared.kind.config_type != LIST_TYPE:
        name = Operation(operation).name
        text = f"Can't {name} to key {key} because its type is not LIST."
        raise SettingError(key, value, "SET or DELETE", text)
    held = current.get(key, declared.default_text) or ""
    # Kafka compares the elements with their spaces, so it finds no "b" in "a, b".
    elements = list(map(str.strip, held.split(","))) if held.strip() else []
    given = Counter(map(str.strip, value.split(",")))
    if operation == Operation.APPEND:
        present = set(elements)
        return ",".join(elements + [each for each in given if each not in present])
    kept = []
    for element in elements:  # As in Kafka, each given element removes only its first occurrence.
        given[element] -= 1
        if given[element] < 0:
            kept.append(element)
    return ",".join(kept)


def _validate_change(
    current: Mapping[str, str],
    altered: Mapping[str, str],
    validate: Callable[[Mapping[str, str]], None],
) -> None:
    """Validate the configs in `altered`, skipping those that were already invalid in `current` and
    have not changed.

    Such values were stored by another version of minikafka, and must not block changes to other
    configs.
    """
    valid, checked = dict(current), dict(altered)
    while valid:
        try:
            validate(valid)
            break
        except SettingError as error:
            if error.key not in valid:
                break
            if valid.pop(error.key) == checked.get(error.key):
                del checked[error.key]
    validate(checked)


def alter_topic(
    current: Mapping[str, str], operations: Iterable[Alteration], broker: BrokerSettings
) -> dict[str, str]:
    """Apply IncrementalAlterConfigs operations to a topic's configs, and return the new configs.
    Raises SettingError if they are invalid.
    """
    altered = apply_operations(current, operations, TopicSettings.declarations)
    _validate_change(current, altered, partial(validate_topic_configs, broker=broker))
    return altered


def alter_group(
    current: Mapping[str, str], operations: Iterable[Alteration], broker: BrokerSettings
) -> dict[str, str]:
    """Apply IncrementalAlterConfigs operations to a group's configs, and return the new configs.
    Raises SettingError if they are invalid.
    """
    altered = apply_operations(current, operations, group_settings())
    _validate_change(current, altered, partial(validate_group_configs, broker=broker))
    return altered


def alter_client_metrics(
    current: Mapping[str, str], operations: Iterable[Alteration]
) -> dict[str, str]:
    """Apply IncrementalAlterConfigs operations to a client metrics subscription, and return its new
    configs. Raises SettingError if they are invalid.

    APPEND and SUBTRACT are not supported for subscriptions.
    """
    altered = apply_operations(current, operations, {})
    _validate_change(current, altered, validate_client_metrics_configs)
    return altered


def alter_broker(
    current: Mapping[str, str],
    operations: Iterable[Alteration],
    broker: BrokerSettings,
    *,
    cluster_wide: bool,
) -> dict[str, str]:
    """Apply IncrementalAlterConfigs operations to the dynamic configs of one broker or to the
    cluster-wide defaults, and return the new configs.

    As in Kafka, unknown keys are accepted, because a plugin might read them. APPEND or SUBTRACT on
    a key that is not a list raises SettingError. All other invalid changes raise
    SettingRequestError.
    """
    alterations = list(operations)
    lists = {key: declared for key, _, _ in alterations if (declared := find_setting(key))}
    altered = apply_operations(current, alterations, lists)
    changed = {key: altered[key] for key, _, _ in alterations if key in altered}
    require_dynamic(changed, cluster_wide=cluster_wide)
    try:
        require_no_references(changed, broker.known_providers | provider_names(altered))
        for key, text in changed.items():
            declared = find_setting(unprefixed(key))
            if declared is not None:
                declared.parse(text)
                _require_distinct(declared, text)
        _require_connections(broker.with_dynamic(altered, {}))
    except SettingError as error:
        raise SettingRequestError(error.key, error.value, error.allowed, str(error)) from None
    return altered


def _require_distinct(declared: Setting[Any], text: str) -> None:
    """Raise SettingError if a new value is a list that contains an element twice.

    As in Kafka, a node drops the duplicates in its file, and `config.providers` may have them.
    """
    key = declared.key
    if (
        declared.kind.config_type == LIST_TYPE
        and key != "config.providers"
        and has_duplicates(text)
    ):
        whole = f"Configuration '{key}' values must not be duplicated."
        raise SettingError(key, text, "values that are not duplicated", whole)


def _require_connections(broker: BrokerSettings) -> None:
    """Raise SettingError if `max.connection.creation.rate` would be 0 for the broker or for any
    listener after a dynamic config change.

    Kafka accepts that rate only at startup, where it means one connection per second.
    """
    key = "max.connection.creation.rate"
    if 0 in {broker.value(key), *(broker.of_listener(each.name, key) for each in broker.listeners)}:
        raise SettingError(key, "0", "must be at least 1", f"Invalid {key} 0")


def require_dynamic(keys: Iterable[str], *, cluster_wide: bool) -> None:
    """Raise SettingRequestError unless all `keys` can be changed at run time.

    If `cluster_wide` is true, each setting must also allow a change for all brokers at once.
    """
    fixed, per_listener, per_broker = [], [], []
    for key in keys:
        declared = find_setting(unprefixed(key))
        if declared is None:
            continue
        if declared.dynamic is None:
            fixed.append(key)
        elif key in ONE_LISTENER:
            per_listener.append(key)
        elif cluster_wide and declared.dynamic == "per-broker":
            per_broker.append(key)
    for refused, reason in (
        (
            per_listener,
            "These configs can be updated for one listener only, with the prefix "
            "listener.name.NAME",
        ),
        (fixed, "Cannot update these configs dynamically"),
        (per_broker, "Cannot update these configs for all brokers, a broker id is needed"),
    ):
        if refused:
            text = f"{reason}: [{', '.join(refused)}]"
            raise SettingRequestError(refused[0], None, reason, text)
