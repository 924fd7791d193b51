"""Compares the overrides and variables of `minikafka up` with those of its previous start."""

import json
import math
import os
import sys
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from minikafka.cli.commands.up.variables import load_as_broker
from minikafka.cli.exits import UsageError
from minikafka.runtime.disk.absence import path_exists
from minikafka.runtime.printable import printable
from minikafka.server.node.configuration import LoadedConfig
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.text.properties import PropertiesError, parse_properties, printable_keys

_LISTED: Final = "# Set on the command line: "
"""Begins the first line of a broker's properties file, which names the overrides."""

_BY_VARIABLES: Final = "# Set by variables: "
"""Begins the second line, which has the values that the environment gave to `_KEEPING`."""

_KEEPING: Final = (
    BrokerSettings.log_retention_ms,
    BrokerSettings.log_retention_bytes,
    BrokerSettings.log_cleanup_policy,
    BrokerSettings.log_cleaner_enable,
    BrokerSettings.log_cleaner_delete_retention_ms,
    BrokerSettings.log_cleaner_min_compaction_lag_ms,
    BrokerSettings.offsets_retention_minutes,
)
"""The settings that decide which records and offsets a broker keeps."""


def header_for(overrides: Collection[str]) -> str:
    """Return the comments with which a properties file tells the next start of this one."""
    listed = printable(" ".join(overrides))
    return f"{_LISTED}{listed}\n{_BY_VARIABLES}{json.dumps(_load({}).values)}\n"


def check_dropped(previous: Path, overrides: Mapping[str, str]) -> None:
    """Warn of the overrides in the previous start's properties file that this start lacks.

    Raises UsageError instead if the brokers could delete what they have kept so far, because an
    override or a variable is missing.
    """
    file = previous.read_text("utf-8", "replace") if path_exists(previous) else ""
    dropped = {key: text for key, text in _overrides_in(file).items() if key not in overrides}
    by_variables = _load({}).values
    unset = {key: text for key, text in _variables_in(file).items() if key not in by_variables}
    try:
        now = _kept_with(overrides)
    except SettingError as error:  # The brokers would fail only after the file has been replaced.
        raise UsageError(str(error)) from None
    with suppress(SettingError):  # No broker has run with an invalid value.
        _require_no_loss(_kept_with(unset | dropped | dict(overrides)), now)
    if dropped:
        # A mistyped override, such as `ssl.key.password:secret==`, has its secret in the key.
        shown = printable_keys(dict.fromkeys(sorted(dropped), "value")).values()
        sys.stderr.write(
            "minikafka up: warning: these overrides of the previous start are now missing: "
            f"{printable(', '.join(shown))}. To keep them, stop the cluster now and "
            "repeat them with --override.\n"
        )


def _overrides_in(file: str) -> dict[str, str]:
    values = {}
    with suppress(PropertiesError):  # No broker has run with a malformed file.
        values = parse_properties(file)
    return {key: values.get(key, "") for key in _comment_in(file, _LISTED).split()}


def _variables_in(file: str) -> dict[str, str]:
    try:
        return dict(json.loads(_comment_in(file, _BY_VARIABLES) or "{}"))
    except ValueError, TypeError:
        raise UsageError(
            f"remove the damaged line {_BY_VARIABLES!r} from broker-1.properties"
        ) from None


def _comment_in(file: str, start: str) -> str:
    lines = (line for line in file.splitlines() if line.startswith(start))
    return next(lines, "").removeprefix(start)


def _load(overrides: Mapping[str, str]) -> LoadedConfig:
    """Return the overrides and variables of `_KEEPING`, whatever mistakes the others have."""
    config = load_as_broker({"log.dirs": os.devnull}, [f"{k}={v}" for k, v in overrides.items()])
    keys = {key for each in _KEEPING for key in (each.key, *each.synonyms)}
    return config._replace(values={k: text for k, text in config.values.items() if k in keys})


def _kept_with(overrides: Mapping[str, str]) -> dict[str, Any]:
    """Return the effective values of `_KEEPING`."""
    settings = _load(overrides).settings()
    return {each.key: getattr(settings, each.attribute) for each in _KEEPING}


def _require_no_loss(before: Mapping[str, Any], now: Mapping[str, Any]) -> None:
    if keys := [key for key in now if _deletes_more(before[key], now[key])]:
        keeping, accepting = (
            " ".join(f"--override {key}={_text(values[key])}" for key in keys)
            for values in (before, now)
        )
        raise UsageError(
            "without an override or a variable of the previous start, the brokers could delete "
            f"records or offsets that they have kept. To keep them, pass {keeping} at every start. "
            f"To accept their deletion, start once with {accepting}"
        )


def _deletes_more(before: Any, now: Any) -> bool:
    if isinstance(now, bool):  # The cleaner starts.
        return now and not before
    if isinstance(now, int):  # A negative limit is no limit.
        return 0 <= now < (math.inf if before < 0 else before)
    return not set(now) <= set(before)


def _text(value: Any) -> str:
    return str(value).lower() if isinstance(value, int) else ",".join(sorted(value))
