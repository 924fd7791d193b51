"""A node's settings from all sources: file, environment, command line, config providers."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from minikafka.server.node.config_providers import resolve_references
from minikafka.server.node.configuration_files import read_properties
from minikafka.server.node.image_secrets import image_secrets
from minikafka.server.settings.broker import BrokerSettings, unknown_keys
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.environment import from_environment
from minikafka.server.settings.properties import PropertiesError


class Loaded(NamedTuple):
    """The values of a node, and what is to be said of them.

    `unknown`: (key, known key that may have been meant or None), each key once. `references`: key →
    text as written, of values that a config provider gave and that no message may show.
    """

    values: dict[str, str]
    unknown: list[tuple[str, str | None]]
    references: dict[str, str]

    def settings(self, system_properties: Mapping[str, str] | None = None) -> BrokerSettings:
        """SettingError: as `BrokerSettings.parse`, but without a value that a provider gave."""
        try:
            return BrokerSettings.parse(self.values, system_properties)
        except SettingError as error:
            if error.key not in self.references:
                raise
            raise SettingError(error.key, self.references[error.key], error.allowed) from None


def parse_overrides(overrides: Iterable[str]) -> dict[str, str]:
    """`key=value` words of a command line; PropertiesError when one has no `=` or no key."""
    values = {}
    for override in overrides:
        key, equals, value = override.partition("=")
        if not equals or not key.strip():
            raise PropertiesError(f"--override wants key=value, not {override!r}")
        values[key.strip()] = value
    return values


def load(
    from_file: Mapping[str, str] | None,
    overrides: Iterable[str] = (),
    environ: Mapping[str, str] | None = None,
    defaults: Mapping[str, str] | None = None,
) -> Loaded:
    """The values of a node: `defaults`, over them the file, the environment, the overrides.

    `from_file` are the pairs of a server.properties, None without one. PropertiesError when an
    override is none, or when there is a file and nothing is set at all: a file that was lost while
    it was saved starts no node on defaults. Whether values are right says `BrokerSettings.parse`.
    """
    from_overrides = parse_overrides(overrides)
    overlay, misspelt = from_environment(environ or {})
    given = {**(from_file or {}), **overlay, **image_secrets(environ or {}), **from_overrides}
    if from_file is not None:
        _require_settings(given)
    values = {**(defaults or {}), **given}
    resolved, references = _without_references(values, environ or {})
    return Loaded(resolved, unknown_keys(values) + misspelt, references)


def load_file(path: str, environ: Mapping[str, str]) -> Loaded:
    """What a server.properties says by itself; `environ` is for its references only."""
    from_file = read_properties(path)
    _require_settings(from_file)
    resolved, references = _without_references(from_file, environ)
    return Loaded(resolved, unknown_keys(from_file), references)


def _require_settings(given: Mapping[str, str]) -> None:
    if not given:
        raise PropertiesError("the file sets nothing; to start on defaults, name no file")


def _without_references(
    values: dict[str, str], environ: Mapping[str, str]
) -> tuple[dict[str, str], dict[str, str]]:
    if "config.providers" not in values:
        return values, {}
    return resolve_references(values, environ)
