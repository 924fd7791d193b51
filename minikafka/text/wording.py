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
_SIZE_UNITS: Final = ((1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"))


def counted(count: int, noun: str) -> str:
    """Format a count with a singular or plural noun, as in "1 topic" or "1,200 topics"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def some_of(names: Sequence[str], at_most: int = 50, count: int = 0, *, last: str = ", ") -> str:
    """Join names as in "a, b, c and 7 more". Pass the total as `count` if `names` is incomplete.

    If all names are shown, `last` separates the last two.
    """
    if (more := max(count, len(names)) - at_most) > 0:
        return f"{', '.join(names[:at_most])} and {more:,} more"
    return last.join([", ".join(names[:-1]), names[-1]] if names[1:] else names)


def size_text(size_bytes: float) -> str:
    """Format a size in the largest binary unit that it reaches, as in `512 B` or `1.5 MiB`."""
    for unit_bytes, unit in _SIZE_UNITS:
        if size_bytes >= unit_bytes:
            return f"{size_bytes / unit_bytes:.1f} {unit}"
    return f"{size_bytes:.0f} B"


def with_setting_names(message: str) -> str:
    """Replace the SDK's argument names in an error message with the settings that `-X` accepts."""
    # The user of a command cannot pass Python objects, so that advice does not apply.
    message = re.sub(r"pass an SSLContext as ssl\b", "remove this setting", message)
    message = re.sub(r"pass a function as (?=sasl_token_provider)", "set ", message)
    message = re.sub(r"a function as (?=sasl_token_provider)", "", message)
    return re.sub(r"\w+", lambda word: SETTING_OF_ARGUMENT.get(word[0], word[0]), message)
