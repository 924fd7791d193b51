"""Validates and normalizes the `security` argument of `Cluster`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from minikafka.protocol.acls import CLUSTER_NAME, AclOperation, PatternType, ResourceType

Security = str | Mapping[str, Any]
"""The type of the `security` argument of `Cluster`: a name such as "tls" or "scram-sha-512", or a
dict with the key "kind" and optionally "tls", "users" and "rights".
"""

ADMIN: Final = "admin"
"""The name of the super user that every cluster with authentication has."""
KINDS: Final = ("tls", "mtls", "plain", "scram-sha-256", "scram-sha-512", "oauthbearer")
_KEYS: Final = ("kind", "tls", "users", "rights")


class Acl(NamedTuple):
    """An ACL that allows a user one operation on a resource.

    The integer fields hold the codes that the Kafka protocol uses in ACL requests.
    """

    user: str
    operation: int
    resource_type: int
    pattern_type: int
    name: str


class SecurityOptions(NamedTuple):
    """The normalized security options. `passwords` lists every user. If `acls` is None, there is no
    authorizer.
    """

    kind: str
    has_tls: bool
    passwords: Mapping[str, str]
    acls: frozenset[Acl] | None

    @property
    def mechanism(self) -> str | None:
        """The SASL mechanism, or None if the cluster does not use SASL."""
        return None if self.kind in ("tls", "mtls") else self.kind.upper()

    @property
    def protocol(self) -> str:
        """The security protocol, which is also the name of the client listener."""
        if self.mechanism is None:
            return "SSL"
        return "SASL_SSL" if self.has_tls else "SASL_PLAINTEXT"

    def require_user(self, user: str) -> str:
        """Return `user` if the cluster has that user, or else raise ValueError."""
        if user not in self.passwords:
            raise ValueError(f"there is no user {user!r}; the users are {list(self.passwords)}")
        return user


def security_options(given: Security | None) -> SecurityOptions | None:
    """Parse the `security` argument of `Cluster`. Raises ValueError if it is invalid."""
    if given is None:
        return None
    fields: Mapping[str, Any] = given if isinstance(given, Mapping) else {"kind": given}
    if unknown := sorted(fields.keys() - _KEYS):
        raise ValueError(
            f"security has the unknown key {unknown[0]!r}; the valid keys are {', '.join(_KEYS)}"
        )
    kind = str(fields.get("kind")).lower()
    kind = "scram-sha-512" if kind == "scram" else kind
    if kind not in KINDS:
        raise ValueError(f"security must be one of {', '.join(KINDS)}, not {fields.get('kind')!r}")
    has_tls, rights = fields.get("tls", True), fields.get("rights")
    if not isinstance(has_tls, bool) or (kind in ("tls", "mtls") and not has_tls):
        raise ValueError(f"security {kind} cannot have tls={has_tls!r}")
    if kind == "tls" and (fields.get("users") or rights is not None):
        raise ValueError(
            "security='tls' does not authenticate users; 'users' and 'rights' need 'mtls' or SASL"
        )
    if not isinstance(rights, Mapping | None):
        raise ValueError(f"'rights' must map each user to a list of permissions, not {rights!r}")
    acls = [acl for user, own in (rights or {}).items() for acl in parse_permissions(user, own)]
    passwords = _passwords(fields.get("users") or (), rights or ())
    return SecurityOptions(kind, has_tls, passwords, None if rights is None else frozenset(acls))


def _passwords(users: Iterable[Any], others: Iterable[Any]) -> dict[str, str]:
    names = [ADMIN, *_as_list(users), *others]
    for name in names:
        if not (isinstance(name, str) and re.fullmatch(r"\w[\w.-]{0,63}", name, re.ASCII)):
            raise ValueError(
                f"a user name must have 1 to 64 letters, digits, '_', '.' or '-', not {name!r}"
            )
        if name == "ANONYMOUS":
            raise ValueError("the user name ANONYMOUS is reserved for connections between nodes")
    given = users if isinstance(users, Mapping) else {}
    return {name: require_password(given.get(name, f"{name}-secret")) for name in names}


def require_password(password: object) -> str:
    """Return `password` if it is a non-empty printable string, or else raise ValueError."""
    if not (isinstance(password, str) and password and password.isprintable()):
        raise ValueError("a password must be a non-empty string of printable characters")
    return password


def parse_permissions(user: str, rights: Iterable[str]) -> list[Acl]:
    """Parse a user's permissions into ACLs. Raises ValueError for an invalid permission.

    Examples are "read,write topic orders", "read group billing-*" and "describe cluster".
    """
    if user == ADMIN:
        raise ValueError(f"{ADMIN} is a super user, so its permissions cannot be set")
    return [acl for right in _as_list(rights) for acl in _parse_permission(user, right)]


def _parse_permission(user: str, right: str) -> list[Acl]:
    words = str(right).split(maxsplit=2)
    if [word.lower() for word in words[1:]] == ["cluster"]:
        words.append(CLUSTER_NAME)
    if len(words) != 3:
        raise ValueError(f'a permission must look like "read,write topic orders", not {right!r}')
    resource, name = _code(ResourceType, words[1]), words[2]
    is_prefix = name.endswith("*") and name != "*"
    pattern = PatternType.PREFIXED if is_prefix else PatternType.LITERAL
    name = name[:-1] if is_prefix else name
    operations = [_code(AclOperation, word) for word in words[0].split(",")]
    return [Acl(user, operation, resource, pattern.value, name) for operation in operations]


def _code(kind: type[AclOperation] | type[ResourceType], word: str) -> int:
    codes = {name.lower(): each.value for name, each in kind.__members__.items() if name != "ANY"}
    wanted = re.sub("[-_]", "", word.lower())
    found = next((codes[name] for name in codes if name.replace("_", "") == wanted), None)
    if found is None:
        raise ValueError(f"unknown word {word!r} in a permission; use one of {', '.join(codes)}")
    return found


def _as_list(texts: Iterable[str]) -> list[str]:
    return [texts] if isinstance(texts, str) else list(texts)
