"""Finds the security options that none of a node's listeners or connections uses.

Nodes with different roles often share a configuration, so such an option is not an error. The node
warns about it, because the option may have a misspelled listener name or lack a prefix.

See docs/design/security.md#unsupported-options.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.server.security.tls import options
from minikafka.server.security.tls.config import SslConfig, outgoing_listeners, ssl_config
from minikafka.server.settings.broker import find_setting, unprefixed
from minikafka.server.settings.derived import security_protocols
from minikafka.server.settings.keys.sasl import JAAS_FILE

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from minikafka.server.settings.broker import BrokerSettings

_NEED_AUTHORIZER: Final = ("super.users", "allow.everyone.if.no.acl.found")
_NODE_WIDE: Final = (
    *_NEED_AUTHORIZER,
    "authorizer.class.name",
    "delegation.token.",
    "sasl.mechanism.",
    "security.",
)
"""The starts of the keys that have no effect with a listener prefix."""
_NEED_MECHANISM: Final = (
    "sasl.jaas.config",
    "sasl.login.callback.handler.class",
    "sasl.server.callback.handler.class",
)
_NEED_PEERS: Final = (options.CRL_LOCATION, "ssl.trustmanager.", "ssl.truststore.")


def unused_options(settings: BrokerSettings) -> list[str]:
    """Return the names of the security settings and JVM options that have no effect on this node,
    and of the key store or trust store files that are missing but not needed.

    Call this only after the node's listeners have been configured successfully from `settings`.
    """
    names = {*(each.name for each in settings.listeners), *outgoing_listeners(settings)}
    protocols = {name: security_protocols(settings)[name] for name in names}
    tls = {
        name.lower(): ssl_config(settings, name, protocol)
        for name, protocol in protocols.items()
        if protocol.endswith("SSL")
    }
    sasl = {name.lower() for name, protocol in protocols.items() if protocol.startswith("SASL")}
    keys = [
        key
        for key, text in settings.originals.items()
        if text.strip() and find_setting(unprefixed(key)) and _is_unused(key, settings, tls, sasl)
    ]
    jvm = (f"-D{name}" for name in _unused_jvm_options(settings, tls, sasl))
    return [*keys, *jvm, *(f"{source} (missing)" for source in settings.missing_files.values())]


def _is_unused(
    given: str, settings: BrokerSettings, tls: Mapping[str, SslConfig], sasl: set[str]
) -> bool:
    key = unprefixed(given)
    listener, _, mechanism = (
        given.removesuffix(key).removeprefix("listener.name.").removesuffix(".").partition(".")
    )
    if listener and key.startswith(_NODE_WIDE):
        return True
    if key in _NEED_AUTHORIZER:
        return not settings.authorizer_class_name
    if key in options.CHOICES and not options.is_equivalent(key, settings.originals[given].strip()):
        return True
    if key.startswith(("ssl.", options.CRL_LOCATION)):
        configs = [config for name, config in tls.items() if listener in ("", name)]
        return bool(mechanism) or not any(_uses(each, key, settings, given) for each in configs)
    if key.startswith("sasl.") or key == "connections.max.reauth.ms":
        if not (listener in sasl if listener else sasl):
            return True
        return (
            mechanism not in _mechanisms(settings, listener)
            if mechanism
            else key in _NEED_MECHANISM
        )
    return False


def _uses(config: SslConfig, key: str, settings: BrokerSettings, given: str) -> bool:
    if key == "ssl.client.auth":
        return config.client_auth == settings.originals[given].strip()
    if key == "ssl.principal.mapping.rules":
        return config.client_auth != "none"
    return config.verifies_peers or not key.startswith(_NEED_PEERS)


def _mechanisms(settings: BrokerSettings, listener: str) -> set[str]:
    """Return the SASL mechanisms that a listener offers. For the controller listener, also include
    the mechanism with which this node connects to controllers.
    """
    found = {*settings.of_listener(listener, "sasl.enabled.mechanisms")}
    if listener == settings.controller_listener_names[0].lower():
        found.add(settings.sasl_mechanism_controller_protocol)
    return {each.lower() for each in found}


def _unused_jvm_options(
    settings: BrokerSettings, tls: Mapping[str, SslConfig], sasl: set[str]
) -> Iterator[str]:
    properties = settings.system_properties
    calls_https = bool(sasl) and any(
        key.endswith(".endpoint.url") and url.strip().startswith("https:")
        for key, url in settings.originals.items()
    )
    for store in (options.KEY_STORE, options.TRUST_STORE):
        if not (calls_https or any(store in config.jvm_stores for config in tls.values())):
            yield from (name for name in properties if name.startswith(store))
    checks_revocation = any(config.crl_location for config in tls.values())
    for name, _ in options.restricting_jvm_options(properties):
        if not (name == options.CHECK_REVOCATION and checks_revocation):
            yield name
    if JAAS_FILE in properties and not sasl:
        yield JAAS_FILE
