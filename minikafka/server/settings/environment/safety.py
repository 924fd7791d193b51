"""Makes startup fail if environment variables request security that the node's resulting settings
would not provide.
"""

from collections.abc import Mapping
from typing import Final

from minikafka.server.settings.environment import PLAINTEXT_VARIABLE
from minikafka.server.settings.environment.bitnami import SECURITY_VARIABLES
from minikafka.server.settings.environment.draft import Draft, VariableError
from minikafka.server.settings.mistaken_keys import loses_security

_TRUE: Final = ("1", "true", "yes")


def require_no_lost_security(draft: Draft, lost: Mapping[str, str]) -> None:
    """Raise `VariableError` if an environment variable that was meant to secure the node has no
    effect, because it is misspelled or overridden.

    `lost` maps each misspelled or overridden variable to the setting that it was meant for.
    """
    protocols = {each.name: each.security_protocol for each in draft.listeners()}
    for variable, key in lost.items():
        if loses_security(key, draft.variables[variable], draft.values, protocols):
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
