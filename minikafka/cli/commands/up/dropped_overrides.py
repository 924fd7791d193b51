"""Compares the overrides of `minikafka up` with those of the cluster's previous start."""

import math
import os
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from minikafka.cli.commands.up.variables import load_as_broker
from minikafka.cli.exits import UsageError
from minikafka.runtime.printable import printable
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.text.properties import PropertiesError, parse_properties, printable_keys

LISTED: Final = "# Set on the command line: "
"""Begins the first line of a broker's properties file, which names the overrides."""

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


def check_dropped(previous: Path, overrides: Mapping[str, str]) -> None:
    """Warn of the overrides in the previous start's properties file that this start lacks.

    Raises UsageError instead if the brokers could then delete what they have kept so far.
    """
    dropped = {key: text for key, text in _overrides_in(previous).items() if key not in overrides}
    try:
        now = _kept_with(overrides)
    except SettingError as error:  # The brokers would fail only after the file has been replaced.
        raise UsageError(str(error)) from None
    with suppress(SettingError):  # No broker has run with an invalid value.
        _require_no_loss(_kept_with({**dropped, **overrides}), now)
    if dropped:
        # A mistyped override, such as `ssl.key.password:secret==`, has its secret in the key.
        shown = printable_keys(dict.fromkeys(sorted(dropped), "value")).values()
        sys.stderr.write(
            "minikafka up: warning: these overrides of the previous start are now missing: "
            f"{printable(', '.join(shown))}. To keep them, stop the cluster now and "
            "repeat them with --override.\n"
        )


def _overrides_in(file: Path) -> dict[str, str]:
    text = file.read_text("utf-8", "replace") if file.exists() else ""
    listed = text.splitlines()[0].removeprefix(LISTED) if text.startswith(LISTED) else ""
    values = {}
    with suppress(PropertiesError):  # No broker has run with a malformed file.
        values = parse_properties(text)
    return {key: values.get(key, "") for key in listed.split()}


def _kept_with(overrides: Mapping[str, str]) -> dict[str, Any]:
    """Return the effective values of `_KEEPING`, whatever mistakes the other settings have."""
    config = load_as_broker({"log.dirs": os.devnull}, [f"{k}={v}" for k, v in overrides.items()])
    keys = {key for each in _KEEPING for key in (each.key, *each.synonyms)}
    values = {key: text for key, text in config.values.items() if key in keys}
    settings = config._replace(values=values).settings()
    return {each.key: getattr(settings, each.attribute) for each in _KEEPING}


def _require_no_loss(before: Mapping[str, Any], now: Mapping[str, Any]) -> None:
    if keys := [key for key in now if _deletes_more(before[key], now[key])]:
        keeping, accepting = (
            " ".join(f"--override {key}={_text(values[key])}" for key in keys)
            for values in (before, now)
        )
        raise UsageError(
            "without an override of the previous start, the brokers could delete records or "
            f"offsets that they have kept. To keep them, pass {keeping} at every start. To accept "
            f"their deletion, start once with {accepting}"
        )


def _deletes_more(before: Any, now: Any) -> bool:
    if isinstance(now, bool):  # The cleaner starts.
        return now and not before
    if isinstance(now, int):  # A negative limit is no limit.
        return 0 <= now < (math.inf if before < 0 else before)
    return not set(now) <= set(before)


def _text(value: Any) -> str:
    return str(value).lower() if isinstance(value, int) else ",".join(sorted(value))
