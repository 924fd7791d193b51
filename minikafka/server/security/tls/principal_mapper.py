"""Maps a certificate's subject to a user name with `ssl.principal.mapping.rules` (KIP-371).

    RULE:^CN=(.*?),OU=Services,.*$/$1/L, RULE:…, DEFAULT

The first rule whose pattern matches the whole subject determines the name. A trailing `L` or `U`
converts the name to lower or upper case. `DEFAULT` uses the subject unchanged.
"""

import re
from typing import Final, NamedTuple

from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.tls.java_pattern import compile_java

_KEY: Final = "ssl.principal.mapping.rules"
_RULE: Final = re.compile(
    r"(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,[\s,]*|\Z)", re.DOTALL
)
_REPLACEMENT_PART: Final = re.compile(r"\$([0-9]+)|\$\{(\w+)\}|\\(.)|(.)", re.DOTALL)


class _Rule(NamedTuple):
    """One rule from `ssl.principal.mapping.rules`. `replacement` consists of literal strings and
    the numbers of groups in `pattern`.
    """

    pattern: re.Pattern[str]
    replacement: tuple[str | int, ...]
    case: str

    def apply(self, subject: str) -> str:
        def replace(found: re.Match[str]) -> str:
            return "".join(p if isinstance(p, str) else found[p] or "" for p in self.replacement)

        # Kafka replaces every match, not only the whole one: `RULE:.*/x/` gives "xx".
        name = self.pattern.sub(replace, subject)
        return name.lower() if self.case == "L" else name.upper() if self.case == "U" else name


_DEFAULT: Final = _Rule(re.compile(".*", re.DOTALL), (0,), "")


class SslPrincipalMapper:
    """Applies a listener's principal mapping rules to certificate subjects."""

    def __init__(self, rules: str) -> None:
        """Parse the mapping rules. If a rule is invalid, raise a `SecurityConfigError` that quotes
        the first invalid rule.
        """
        self._rules: list[_Rule] = []
        rest = rules.lstrip(", \t\r\n")
        while rest:
            found = _RULE.match(rest)
            if found is None:
                raise SecurityConfigError(
                    f"{_KEY}: {rest} is neither DEFAULT nor RULE:pattern/replacement/[LU]"
                )
            try:
                self._rules.append(_DEFAULT if found[1] is None else _rule(*found.groups()))
            except re.error as error:
                shown = found[0].rstrip(", ")
                raise SecurityConfigError(f"{_KEY}: {shown}: {error.msg}") from None
            rest = rest[found.end() :]

    def name_of(self, subject: str) -> str | None:
        """Return the user name for a certificate subject, or None if no rule matches."""
        for rule in self._rules:
            if rule.pattern.fullmatch(subject):
                return rule.apply(subject)
        return None


def _rule(java_pattern: str, replacement: str, case: str) -> _Rule:
    pattern = compile_java(java_pattern)
    parts: list[str | int] = []
    for digits, name, escaped, plain in _REPLACEMENT_PART.findall(replacement):
        if digits and (pattern.groups or digits[0] == "0"):
            parts += _reference(digits, pattern.groups)
        elif name in pattern.groupindex:
            parts.append(pattern.groupindex[name])
        elif digits or name or plain == "$":
            raise re.error("the replacement has a $ that does not refer to a group")
        else:
            parts.append(escaped or plain)
    return _Rule(pattern, tuple(parts), case)


def _reference(digits: str, group_count: int) -> list[str | int]:
    """Parse a reference to a capturing group, such as `$12`, in the replacement of a mapping rule.

    `$12` refers to group 12 if the pattern has that many groups. Otherwise it refers to group 1,
    followed by the character "2". If the pattern has no group 1 either, `$12` is literal text.
    """
    for length in range(len(digits), 0, -1):
        if int(digits[:length]) <= group_count:
            return [int(digits[:length]), digits[length:]]
    return [f"${digits}"]
