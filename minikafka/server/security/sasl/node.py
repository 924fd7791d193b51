"""Manages SASL for a node's listeners and for its connections to other nodes."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

from minikafka.extras import install_hint
from minikafka.protocol.scram import SCRAM_BY_NAME
from minikafka.runtime.entropy import new_nonce
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.sasl.configuration import (
    JaasFile,
    MechanismConfig,
    require_supported,
)
from minikafka.server.security.sasl.listener import (
    ALLOW_UNVERIFIED,
    SaslListener,
    accepts_unsigned_tokens,
    ignored_options,
    offer,
    unverified_claims,
)
from minikafka.server.security.sasl.node_login import (
    NewExchange,
    NodeLogin,
    client_exchange_factory,
)
from minikafka.server.security.sasl.scram import ScramCredentials

if TYPE_CHECKING:
    from asyncio import Task

    from minikafka.runtime.clock import WallClock
    from minikafka.runtime.tasks import Scope
    from minikafka.server.security.sasl.authenticator import Mechanism
    from minikafka.server.security.sasl.jwks import ProviderKeys
    from minikafka.server.security.sasl.oauthbearer import Validator
    from minikafka.server.settings.broker import BrokerSettings

logger = logging.getLogger("minikafka.security")

_ENABLED: Final = "sasl.enabled.mechanisms"
_TO_BROKERS: Final = "sasl.mechanism.inter.broker.protocol"
_TO_CONTROLLERS: Final = "sasl.mechanism.controller.protocol"


class NodeSasl:
    """Owns the JAAS file, the SCRAM credentials and the tasks that contact OAuth providers.

    Every method that takes settings raises `SecurityConfigError` if they are unusable.
    """

    def __init__(self, settings: BrokerSettings, wall_clock: WallClock, scope: Scope) -> None:
        self._wall_clock = wall_clock
        self._scope = scope
        self._jaas_file = JaasFile(settings.system_properties)
        self.credentials = ScramCredentials(settings.delegation_token_secret_key, new_nonce)
        self._listeners: dict[str, SaslListener] = {}
        self._logins: dict[str, NodeLogin] = {}
        self._provider_keys: dict[str, ProviderKeys] = {}
        self._key_fetchers: list[Task[None]] = []
        self._ignored: dict[str, list[str]] = {}

    def of_listener(self, settings: BrokerSettings, name: str) -> SaslListener:
        listener = self._listeners[name] = SaslListener(
            self._offered(settings, name),
            max_receive_bytes=settings.of_listener(name, "sasl.server.max.receive.size"),
            failure_delay_ms=settings.connection_failed_authentication_delay_ms,
            wall_clock=self._wall_clock,
        )
        self._warn_of_unverified_tokens(settings, name)
        self._warn_of_ignored_options(settings, name)
        return listener

    def login(self, settings: BrokerSettings, name: str) -> NodeLogin:
        """Create the `NodeLogin` with which this node authenticates when it connects to the
        listener `name` on other nodes.
        """
        login = self._logins[name] = NodeLogin(*self._own_login(settings, name), self._scope)
        is_quorum = settings.is_controller and name in settings.controller_listener_names
        if is_quorum and login.mechanism in SCRAM_BY_NAME:
            logger.warning(
                "%s=%s: several controllers cannot form a quorum with SCRAM, because its "
                "credentials are in the metadata log, which needs a quorum first",
                _TO_CONTROLLERS,
                login.mechanism,
            )
        return login

    async def keys_loaded(self) -> None:
        """Wait until the public keys of all OAuth providers have been fetched.

        Raises `SecurityConfigError` if a fetch fails.
        """
        for keys in list(self._provider_keys.values()):
            await keys.loaded()

    def stop_fetching_keys(self) -> None:
        for task in self._key_fetchers:
            task.cancel()

    def validate(self, settings: BrokerSettings) -> None:
        """Raise `SecurityConfigError` if the SASL configuration in `settings` is unusable. The
        settings are not applied.
        """
        self._changes(settings)

    def reconfigure(self, settings: BrokerSettings) -> None:
        """Atomically switch to new mechanisms and JAAS entries for future authentications."""
        offered, logins = self._changes(settings)
        for name in offered.keys() & self._listeners.keys():
            if "OAUTHBEARER" not in self._listeners[name].mechanisms:
                self._warn_of_unverified_tokens(settings, name)
            self._listeners[name].mechanisms = offered[name]
            self._warn_of_ignored_options(settings, name)
            for config in self._configs(settings, name):
                if config.mechanism == "OAUTHBEARER" and name in self._provider_keys:
                    self._provider_keys[name].reconfigure(config)
        for name, (mechanism, new_exchange) in logins.items():
            self._logins[name].mechanism, self._logins[name].new_exchange = mechanism, new_exchange

    def _warn_of_unverified_tokens(self, settings: BrokerSettings, name: str) -> None:
        if any(map(accepts_unsigned_tokens, self._configs(settings, name))):
            logger.warning(
                "the listener %s accepts unsigned tokens, so any client can authenticate as any "
                "user",
                name,
            )
        for config in self._configs(settings, name):
            for claim in unverified_claims(config):
                flag = ALLOW_UNVERIFIED[claim]
                logger.warning(
                    "the listener %s does not verify the %s of tokens, because "
                    "sasl.oauthbearer.expected.%s is not set%s",
                    name,
                    claim,
                    claim,
                    "" if config.value(flag) else f"; Apache Kafka 4.4 would require {flag}=true",
                )

    def _warn_of_ignored_options(self, settings: BrokerSettings, name: str) -> None:
        for config in self._configs(settings, name):
            ignored = ignored_options(config)
            if ignored and ignored != self._ignored.get(config.prefix):
                logger.warning(
                    "the SASL mechanism %s on the listener %s does not use these options: %s",
                    config.mechanism,
                    name,
                    ", ".join(ignored),
                )
            self._ignored[config.prefix] = ignored

    def _changes(
        self, settings: BrokerSettings
    ) -> tuple[dict[str, dict[str, Mechanism]], dict[str, tuple[str, NewExchange]]]:
        names = [each.name for each in settings.listeners if "SASL" in each.security_protocol]
        offered = {name: self._offered(settings, name) for name in names}
        return offered, {name: self._own_login(settings, name) for name in self._logins}

    def _configs(self, settings: BrokerSettings, name: str) -> list[MechanismConfig]:
        enabled = settings.of_listener(name, _ENABLED)
        if not enabled:
            raise SecurityConfigError(f"{_ENABLED} for the listener {name} is empty")
        for mechanism in enabled:
            require_supported(_ENABLED, name, mechanism)
        return [MechanismConfig(settings, name, each, self._jaas_file) for each in enabled]

    def _offered(self, settings: BrokerSettings, name: str) -> dict[str, Mechanism]:
        return {
            config.mechanism: offer(config, self.credentials, self._jwt_validator)
            for config in self._configs(settings, name)
        }

    def _own_login(self, settings: BrokerSettings, name: str) -> tuple[str, NewExchange]:
        key = _TO_CONTROLLERS if name in settings.controller_listener_names else _TO_BROKERS
        mechanism = settings.value(key)
        require_supported(key, name, mechanism)
        if key == _TO_BROKERS and mechanism not in settings.of_listener(name, _ENABLED):
            raise SecurityConfigError(
                f"{key} must be included in {_ENABLED} when SASL is used for inter-broker "
                "communication"
            )
        config = MechanismConfig(settings, name, mechanism, self._jaas_file)
        return mechanism, client_exchange_factory(config, self._wall_clock, self._scope)

    def _jwt_validator(self, config: MechanismConfig) -> Validator:
        try:
            from minikafka.server.security.sasl.jwks import ProviderKeys  # noqa: PLC0415  # It needs an extra.
        except ImportError:
            raise config.error(
                f"validating signed tokens requires {install_hint('security')}"
            ) from None
        # The JWKS URL cannot change at run time, so the keys can be cached per listener.
        keys = self._provider_keys.get(config.listener)
        if keys is None:
            keys = self._provider_keys[config.listener] = ProviderKeys(config)
            self._key_fetchers.append(self._scope.spawn(keys.run(), "fetch keys"))
        keys.endpoint_for(config)  # This call validates the TLS options of a changed JAAS entry.
        return keys.validator(config).validate
