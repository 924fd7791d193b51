"""Converts option values from the spelling of other clients; each function raises ValueError."""

import re
from collections.abc import Callable
from typing import Any, Final

_ASSIGNORS: Final = {
    "cooperativesticky": "cooperative-sticky",
    "sticky": "sticky",
    "roundrobin": "roundrobin",
    "range": "range",
}
_OFFSET_RESETS: Final = {
    **dict.fromkeys(("earliest", "smallest", "beginning"), "earliest"),
    **dict.fromkeys(("latest", "largest", "end"), "latest"),
}
_JAAS_OPTION: Final = r"""(\w+)\s*=\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^\s;]+))"""


def number(value: Any) -> Any:
    """A number, which properties files give as text."""
    if not isinstance(value, str):
        return value
    try:
        return float(value) if "." in value else int(value)
    except ValueError:
        raise ValueError(f"{value!r} is not a number") from None


def boolean(value: Any) -> bool:
    """True or false, also as text."""
    text = str(value).lower()
    if text not in ("true", "false", "1", "0"):
        raise ValueError(f"{value!r} is neither true nor false")
    return text in ("true", "1")


def offset_reset(value: Any) -> str:
    """`auto.offset.reset`, with librdkafka's synonyms."""
    start = _OFFSET_RESETS.get(str(value).lower())
    if start is None:
        raise ValueError("use start='earliest' or 'latest', and on_out_of_range='error' to fail")
    return start


def assignors(value: Any) -> list[str]:
    """librdkafka's names, Java's class names, or the classes of aiokafka and kafka-python."""
    found = []
    for each in value.split(",") if isinstance(value, str) else value:
        name = str(getattr(each, "name", each)).strip()
        short = name.rpartition(".")[2].removesuffix("Assignor").replace("-", "").lower()
        if short not in _ASSIGNORS:
            raise ValueError(f"{name!r} is not built in: pass an assignor of your own in assignors")
        found.append(_ASSIGNORS[short])
    return found


def jaas_credentials(value: Any) -> dict[str, str]:
    """The user and password in a `sasl.jaas.config`, as options. The error never quotes it."""
    fields = {
        name: re.sub(r"\\(.)", r"\1", "".join(spellings))
        for name, *spellings in re.findall(_JAAS_OPTION, str(value))
    }
    if fields.keys() != {"username", "password"}:
        raise ValueError("only username and password are read; for tokens use sasl_token_provider")
    return {"sasl_username": fields["username"], "sasl_password": fields["password"]}


def parser_of(option: str) -> Callable[[str], Any]:
    """What turns text into a value of one of this client's options."""
    if option.endswith(("_ms", "_bytes")) or option in ("max_in_flight", "max_records"):
        return number
    if option.startswith(("enable_", "check_", "allow_", "ssl_check_", "socket_keepalive_")):
        return boolean
    if option == "acks":
        return lambda text: text if text == "all" else number(text)
    if option == "compression":
        return lambda text: None if text == "none" else text
    return str.lower if option in ("group_protocol", "isolation_level") else str
