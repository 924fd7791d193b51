"""Parses option values as other Kafka clients write them. Invalid values raise ValueError."""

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
    **dict.fromkeys(("none", "error"), "none"),
}
_JAAS_COMMENT: Final = r"(?://.*\n|/\*(?:(?!\*/)[\s\S])*\*/)"
_JAAS_PART: Final = rf"""(?x)
    {_JAAS_COMMENT} | //.* | /\*[\s\S]*  # The end of the text also ends a comment.
    | (?: (?P<account> "user_(?:\\.|[^"\\])*" | 'user_(?:\\.|[^'\\])*' | user_[^\s=;]* )
        | (?P<name> \w+ ) )
      (?:\s|{_JAAS_COMMENT})* = (?:\s|{_JAAS_COMMENT})*
      (?: "(?P<double>(?:\\.|[^"\\])*)" | '(?P<single>(?:\\.|[^'\\])*)' | (?P<bare>[^\s;]+) )
"""
"""Matches a comment or an option. Other text is skipped, so a line needs no module or semicolon."""


def number(value: Any) -> Any:
    """Parse a number that a properties file gives as text. Return other values unchanged."""
    if not isinstance(value, str):
        return value
    try:
        return float(value) if "." in value else int(value)
    except ValueError:
        raise ValueError(f"{value!r} is not a number") from None


def boolean(value: Any) -> bool:
    """Parse a boolean, which may also be given as `true`, `false`, `1` or `0`."""
    text = str(value).lower()
    if text not in ("true", "false", "1", "0"):
        raise ValueError(f"{value!r} is neither true nor false")
    return text in ("true", "1")


def offset_reset(value: Any) -> str:
    """Convert a value of `auto.offset.reset` to a value of the consumer's `start` option.

    librdkafka's synonyms are accepted. Any other value raises ValueError.
    """
    start = _OFFSET_RESETS.get(str(value).lower())
    if start is None:
        raise ValueError("expected one of earliest, latest, none")
    return start


def assignors(value: Any) -> list[str]:
    """Convert `partition.assignment.strategy` to a list of the SDK's assignor names.

    The value may contain librdkafka's names, Java class names, or aiokafka and kafka-python
    classes.
    """
    found = []
    for each in value.split(",") if isinstance(value, str) else value:
        name = str(getattr(each, "name", each)).strip()
        short = name.rpartition(".")[2].removesuffix("Assignor").replace("-", "").lower()
        if short not in _ASSIGNORS:
            raise ValueError(f"{name!r} is not built in: pass a custom Assignor in assignors")
        found.append(_ASSIGNORS[short])
    return found


def jaas_credentials(value: Any) -> dict[str, str]:
    """Extract the user name and the password from `sasl.jaas.config`, as SDK options.

    Comments are ignored, and so are the `user_NAME` options, which list the accounts in a line that
    was copied from a broker. No error message quotes the value, because it contains a password.
    """
    parts = list(re.finditer(_JAAS_PART, str(value)))
    names = [part["name"] for part in parts]
    is_repeated = names.count("username") > 1 or names.count("password") > 1
    if is_repeated and any(part["account"] for part in parts):
        raise ValueError("the value repeats username or password; keep only the client's own")
    fields = {
        part["name"]: re.sub(
            r"\\(.)", r"\1", part["double"] or part["single"] or part["bare"] or ""
        )
        for part in parts
        if part["name"]
    }
    fields.pop("serviceName", None)  # Only Kerberos uses this option, but many files have it.
    if fields.keys() != {"username", "password"}:
        raise ValueError(
            "the value must contain username and password, and no other login option; to "
            "authenticate with a token, use sasl_token_provider"
        )
    return {"sasl_username": fields["username"], "sasl_password": fields["password"]}


def parser_of(option: str) -> Callable[[str], Any]:
    """Return the function that parses a string value of the given SDK option."""
    if option.endswith(("_ms", "_bytes", "_records")) or option == "max_in_flight":
        return number
    if option.startswith(("enable_", "check_", "allow_", "ssl_check_", "socket_keepalive_")):
        return boolean
    if option == "acks":
        return lambda text: text if text == "all" else number(text)
    if option == "compression":
        return lambda text: None if text == "none" else text
    return str.lower if option in ("group_protocol", "isolation_level") else str
