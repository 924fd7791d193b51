"""Makes startup fail if environment variables request security that the node's resulting settings
would not provide.
"""

import re
from collections.abc import Mapping
from typing import Final

from minikafka.server.settings.broker import unprefixed
from minikafka.server.settings.environment import PLAINTEXT_VARIABLE
from minikafka.server.settings.environment.bitnami import SECURITY_VARIABLES
from minikafka.server.settings.environment.draft import Draft, VariableError

_LISTENER_KEYS: Final = ("listeners", "advertised.listeners", "listener.security.protocol.map")
_SECURED_NAME: Final = re.compile(
    r"([\w-]+)\s*:\s*(?:SSL|SASL_SSL|SASL_PLAINTEXT)\b|\b(SSL|SASL_SSL|SASL_PLAINTEXT)://"
)
_TRUE: Final = ("1", "true", "yes")


def require_no_lost_security(draft: Draft, lost: Mapping[str, str]) -> None:
    """Raise `VariableError` if an environment variable that was meant to secure the node has no
    effect, because it is misspelled or overridden.

    `lost` maps each misspelled or overridden variable to the setting that it was meant for.
    """
    protocols = {each.name: each.security_protocol for each in draft.listeners()}
    is_all_open = set(protocols.values()) <= {"PLAINTEXT", ""}
    for variable, key in lost.items():
        text, actual = draft.variables[variable].strip(), draft.values.get(key, "").strip()
        if key in _LISTENER_KEYS:
            names = ["".join(found) for found in _SECURED_NAME.findall(text.upper())]
            # A protocol map often lists the protocols under their own names without using them.
            meant = [name for name in names if f"{name}:{name}" not in text.upper()]
            is_lost = bool(meant) and (is_all_open or "PLAINTEXT" in map(protocols.get, meant))
        elif unprefixed(key) == "ssl.client.auth":
            is_lost = text == "required" != actual and not is_all_open
        else:
            is_lost = key == "authorizer.class.name" and bool(text) and not actual
        if is_lost:
            raise VariableError(
                variable,
                f"this variable is misspelled or overridden, so {key} would not secure the node "
                "as intended; correct or remove the variable",
            )


def require_intended_plaintext(draft: Draft, *, has_listeners: bool) -> None:
    """Raise `VariableError` if all client listeners use PLAINTEXT, although Bitnami's environment
    variables request authentication or encryption.

    `has_listeners` says whether the operator has configured `listeners` explicitly, in which case
    PLAINTEXT is accepted. If `ALLOW_PLAINTEXT_LISTENER` is set, it alone decides.
    """
    if any(each.security_protocol != "PLAINTEXT" for each in draft.client_listeners):
        return
    if draft.words("process.roles") == ("controller",):
        return
    allowed = draft.variables.get(PLAINTEXT_VARIABLE, "").strip("\"' ").lower()
    asking = [name for name in SECURITY_VARIABLES if draft.variables.get(name)]
    is_intended = allowed in _TRUE if allowed else has_listeners or not asking
    if is_intended:
        return
    raise VariableError(
        PLAINTEXT_VARIABLE if allowed else asking[0],
        "no client listener uses TLS or SASL, so anyone could connect. Set KAFKA_CFG_LISTENERS "
        "and KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP, or set ALLOW_PLAINTEXT_LISTENER=yes",
    )
