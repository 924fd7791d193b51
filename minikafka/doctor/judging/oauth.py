"""Reports the OAuth listeners that do not verify the issuer or the audience of tokens."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from minikafka.doctor.findings import Finding
from minikafka.server.security.sasl.configuration import MechanismSettings
from minikafka.server.security.sasl.listener import (
    ALLOW_UNVERIFIED,
    describe_exposure,
    unverified_claims,
)

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings


def judge_oauth(nodes: Iterable[BrokerSettings]) -> Iterator[Finding]:
    """Yield a finding for each claim that has neither an expected value nor an explicit
    `sasl.oauthbearer.allow.unverified.*` setting. With an explicit `false`, no node starts.

    The audience is only a note, because the listener still rejects tokens that name one.
    """
    for config in (each for settings in nodes for each in _oauth_listeners(settings)):
        for claim in unverified_claims(config):
            if not config.is_set(flag := ALLOW_UNVERIFIED[claim]):
                yield Finding(
                    "oauth-unverified",
                    f"The {describe_exposure(config, claim)}.",
                    f"On each node with this listener, set sasl.oauthbearer.expected.{claim} to "
                    f"the `{claim[:3]}` claim of your clients' tokens, and restart the node. To "
                    f"accept every {claim} deliberately, set {flag}=true instead.",
                    (config.listener,),
                    is_note=claim == "audience",
                )


def _oauth_listeners(settings: BrokerSettings) -> Iterator[MechanismSettings]:
    for name, _, _, protocol in settings.listeners:
        mechanisms = settings.of_listener(name, "sasl.enabled.mechanisms")
        if "SASL" in protocol and "OAUTHBEARER" in mechanisms:
            yield MechanismSettings(settings, name, "OAUTHBEARER")
