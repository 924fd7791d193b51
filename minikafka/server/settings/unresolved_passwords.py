"""Names the users whose passwords a node ignores, because they still contain a reference."""

from contextlib import suppress
from typing import Final

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.jaas import JaasError, plain_passwords, read_entry
from minikafka.server.settings.references import has_reference

HOW_TO_RESOLVE: Final = (
    "A stored config is never resolved, so replace or delete it with `minikafka configs alter "
    "broker`. For a static setting, give the provider the value and restart the node"
)


def describe_unresolved_passwords(own: BrokerSettings, settings: BrokerSettings) -> dict[str, str]:
    """Describe each key that has such passwords, without quoting them.

    PLAIN uses the effective `settings`, and SCRAM users come from the static settings `own`.
    Malformed values are skipped, because the code that uses them reports them.
    """
    sources = {}
    with suppress(SettingError):
        sources["minikafka.scram.users"] = own.scram_users(), own.known_providers
    for name, _, _, protocol in settings.listeners:
        key = f"listener.name.{name.lower()}.plain.sasl.jaas.config"
        if "SASL" in protocol and "PLAIN" in settings.of_listener(name, "sasl.enabled.mechanisms"):
            with suppress(JaasError):
                options = read_entry(settings.originals.get(key, "")).options
                sources[key] = plain_passwords(options), settings.known_providers
    return {
        key: f"the node ignores these users of {key}, because their passwords contain an "
        f"unresolved reference to a config provider: {', '.join(users)}"
        for key, (passwords, providers) in sources.items()
        if (users := [user for user, text in passwords.items() if has_reference(text, providers)])
    }
