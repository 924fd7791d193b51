"""Finds the keys that a node would ignore, although they were meant to keep clients out or to keep
records for longer.

Any other unknown key only causes a warning, because many copied files have harmless ones.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Final

from minikafka.server.settings.broker import BrokerSettings, unknown_keys, unprefixed
from minikafka.server.settings.derived import security_protocols
from minikafka.server.settings.keys.accepted import is_removed
from minikafka.server.settings.kinds import LONG_MAX
from minikafka.text.properties import printable_keys

_LISTENER_KEYS: Final = ("listeners", "advertised.listeners", "listener.security.protocol.map")
_SECURED_NAME: Final = re.compile(
    r"([\w-]+)\s*:\s*(?:SSL|SASL_SSL|SASL_PLAINTEXT)\b|\b(SSL|SASL_SSL|SASL_PLAINTEXT)://"
)
_RETENTION_KEYS: Final = ("log.retention.ms", "log.retention.minutes", "log.retention.hours")
_DAY_MS: Final = 86_400_000
#: The keys that people take for the node's retention, each with its unit in milliseconds.
_MISTAKEN_RETENTION_KEYS: Final = {
    "log.retention.days": _DAY_MS,
    "retention.days": _DAY_MS,
    "retention.hours": 3_600_000,
    "retention.minutes": 60_000,
    "retention.ms": 1,
}


def mistaken_keys(settings: BrokerSettings) -> Iterator[str]:
    """Yield a message, with the way forward, for each such key of a node."""
    values, shown = settings.originals, printable_keys(settings.originals)
    protocols = {each.name: each.security_protocol for each in settings.listeners}
    for key, meant in unknown_keys(values):
        if problem := lost_retention(key, values[key], values):
            yield f"{shown[key]}: {problem}"
        elif (
            meant and not is_removed(key) and loses_security(meant, values[key], values, protocols)
        ):
            yield (
                f"{shown[key]}: this key is misspelled, so {meant} would not secure the node as "
                "intended; correct or remove the key"
            )
    # Nodes often share a file, so the name may be that of another node's listener.
    names = {name.lower() for name in security_protocols(settings)}
    for key, text in values.items():
        found = re.fullmatch(r"listener\.name\.(.+)\.ssl\.client\.auth", key)
        if found and text.strip() == "required" and found[1].lower() not in names:
            yield (
                f"{shown[key]}: this key names no listener, so it would not require certificates; "
                "correct the name, add it to listener.security.protocol.map, or remove the key"
            )


def loses_security(
    key: str, text: str, values: Mapping[str, str], protocols: Mapping[str, str]
) -> bool:
    """Return whether the setting `key` would have secured a node with the ignored value `text`.

    `values` holds the settings that apply, and `protocols` the protocol of each of its listeners.
    """
    text, actual = text.strip(), values.get(key, "").strip()
    is_all_open = set(protocols.values()) <= {"PLAINTEXT", ""}
    if key in _LISTENER_KEYS:
        names = ["".join(found) for found in _SECURED_NAME.findall(text.upper())]
        # A protocol map often lists the protocols under their own names without using them.
        meant = [name for name in names if f"{name}:{name}" not in text.upper()]
        return bool(meant) and (is_all_open or "PLAINTEXT" in map(protocols.get, meant))
    if unprefixed(key) == "ssl.client.auth":
        return text == "required" != actual and not is_all_open
    return key == "authorizer.class.name" and bool(text) and not actual


def lost_retention(key: str, text: str, keys: Collection[str]) -> str | None:
    """Describe the problem if `key` is no setting, and `text` asks for more than the default
    retention that a node with the settings `keys` would have. Otherwise, return None.
    """
    number = re.match(r"\s*[\"']?([+-]?[0-9]{1,30})", text)  # A unit or a comment may follow.
    if key not in _MISTAKEN_RETENTION_KEYS or not number or any(k in keys for k in _RETENTION_KEYS):
        return None
    wanted_ms = int(number[1]) * _MISTAKEN_RETENTION_KEYS[key]
    if 0 <= wanted_ms <= 7 * _DAY_MS:
        return None
    return (
        "a node has no such setting, so records would be deleted after a week; replace it with "
        f"log.retention.ms={wanted_ms if 0 <= wanted_ms <= LONG_MAX else -1}, or remove it"
    )
