"""Text helpers for the messages of the commands, the doctor and the console."""

import re
from collections.abc import Sequence
from typing import Final

SETTING_OF_ARGUMENT: Final = {
    "ssl_cafile": "ssl.ca.location",
    "ssl_cadata": "ssl.ca.pem",
    "ssl_certfile": "ssl.certificate.location",
    "ssl_keyfile": "ssl.key.location",
    "ssl_password": "ssl.key.password",
    "ssl_check_hostname": "ssl.endpoint.identification.algorithm",
    "security_protocol": "security.protocol",
    "sasl_mechanism": "sasl.mechanism",
    "sasl_username": "sasl.username",
    "sasl_password": "sasl.password",
    "sasl_token_provider": "sasl.oauthbearer.token.endpoint.url",
}
"""The client setting that corresponds to each security argument of the SDK."""


def counted(count: int, noun: str) -> str:
    """Format a count with a singular or plural noun, as in "1 topic" or "1,200 topics"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def some_of(names: Sequence[str], at_most: int = 50, count: int = 0) -> str:
    """Join names as in "a, b, c and 7 more". Pass the total as `count` if `names` is incomplete."""
    more = max(count, len(names)) - at_most
    return ", ".join(names[:at_most]) + (f" and {more:,} more" if more > 0 else "")


def with_setting_names(message: str) -> str:
    """Replace the SDK's argument names in an error message with the settings that `-X` accepts."""
    # The user of a command cannot pass Python objects, so that advice does not apply.
    message = re.sub(r"pass an SSLContext as ssl\b", "remove this setting", message)
    message = re.sub(r"pass a function as (?=sasl_token_provider)", "set ", message)
    message = re.sub(r"a function as (?=sasl_token_provider)", "", message)
    return re.sub(r"\w+", lambda word: SETTING_OF_ARGUMENT.get(word[0], word[0]), message)
