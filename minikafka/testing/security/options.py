"""Validates and normalizes the `security` and `listeners` arguments of `Cluster`."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from minikafka.protocol.acls import CLUSTER_NAME, AclOperation, PatternType, ResourceType
from minikafka.testing.ipc.specs import NODE_LISTENERS

Security = str | Mapping[str, Any]
"""The type of the `security` argument of `Cluster`: a name such as "tls" or "scram-sha-512", or a
dict with the key "kind" and optionally "tls", "users" and "rights".
"""

ADMIN: Final = "admin"
"""The name of the super user that every cluster with authentication has."""
KINDS: Final = ("tls", "mtls", "plain", "scram-sha-256", "scram-sha-512", "oauthbearer")
_OPEN: Final = "plaintext"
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


class ClientListener(NamedTuple):
    """A client listener of a test cluster. `port` is its port on the first node, or 0 to let the
    operating system choose free ports.
    """

    name: str
    kind: str
    has_tls: bool
    port: int = 0

    @property
    def mechanism(self) -> str | None:
        """The SASL mechanism, or None if the listener does not use SASL."""
        return None if self.kind in (_OPEN, "tls", "mtls") else self.kind.upper()

    @property
    def protocol(self) -> str:
        """The listener's security protocol, such as "SASL_SSL"."""
        transport = "SSL" if self.has_tls else "PLAINTEXT"
        return transport if self.mechanism is None else f"SASL_{transport}"


PLAINTEXT: Final = ClientListener("PLAINTEXT", _OPEN, has_tls=False)
"""The main listener of a cluster without `security`."""


class SecurityOptions(NamedTuple):
    """The normalized security options.

    The first of `listeners` is the main listener, which is named after its security protocol. All
    listeners share the users in `passwords`. If `acls` is None, there is no authorizer.
    """

    listeners: tuple[ClientListener, ...]
    passwords: Mapping[str, str]
    acls: frozenset[Acl] | None

    @property
    def has_tls(self) -> bool:
        """Whether any listener uses TLS."""
        return any(each.has_tls for each in self.listeners)

    @property
    def scram_mechanisms(self) -> list[str]:
        """The SCRAM mechanisms that any listener offers."""
        return sorted({each.kind.upper() for each in self.listeners if "scram" in each.kind})

    def of_kind(self, *kinds: str) -> list[ClientListener]:
        """Return the listeners whose kind of security is one of `kinds`, such as "mtls" or
        "plain".
        """
        return [each for each in self.listeners if each.kind in kinds]

    def require_user(self, user: str) -> str:
        """Return `user` if the cluster has that user, or else raise ValueError."""
        if user not in self.passwords:
            raise ValueError(f"there is no user {user!r}; the users are {list(self.passwords)}")
        return user


def security_options(
    security: Security | None, listeners: Mapping[str, Security] | None = None
) -> SecurityOptions | None:
    """Parse the `security` and `listeners` arguments of `Cluster`. Raises ValueError if one is
    invalid.
    """
    if security is None and not listeners:
        return None
    if not isinstance(listeners, Mapping | None):
        raise ValueError(
            "listeners must be a mapping from listener names to security settings, not "
            f"{listeners!r}"
        )
    found, dicts = [PLAINTEXT], []
    if security is not None:
        dicts.append(_fields("security", security, _KEYS))
        main = _listener("security", dicts[0], KINDS)
        found = [main._replace(name=main.protocol)]
    for name, given in (listeners or {}).items():
        what = f"listener {name}"
        dicts.append(_fields(what, given, (*_KEYS, "port")))
        listener = _listener(what, dicts[-1], (_OPEN, *KINDS))
        found.append(listener._replace(name=_listener_name(name, found)))
    return SecurityOptions(tuple(found), *_users_and_acls(dicts))


def _fields(what: str, given: Security, keys: tuple[str, ...]) -> Mapping[str, Any]:
    fields: Mapping[str, Any] = given if isinstance(given, Mapping) else {"kind": given}
    if unknown := sorted(fields.keys() - keys):
        raise ValueError(
            f"{what} has the unknown key {unknown[0]!r}; the valid keys are {', '.join(keys)}"
        )
    return fields


def _listener(what: str, fields: Mapping[str, Any], kinds: tuple[str, ...]) -> ClientListener:
    kind = str(fields.get("kind")).lower()
    kind = "scram-sha-512" if kind == "scram" else kind
    if kind not in kinds:
        raise ValueError(f"{what} must be one of {', '.join(kinds)}, not {fields.get('kind')!r}")
    has_tls, port = fields.get("tls", kind != _OPEN), fields.get("port", 0)
    listener = ClientListener("", kind, has_tls, port)
    if not isinstance(has_tls, bool) or (not listener.mechanism and has_tls == (kind == _OPEN)):
        raise ValueError(f"{what} {kind} cannot have tls={has_tls!r}")
    if kind in (_OPEN, "tls") and (fields.get("users") or fields.get("rights") is not None):
        raise ValueError(
            f"{what}={kind!r} does not authenticate users; 'users' and 'rights' need 'mtls' or SASL"
        )
    if type(port) is not int or not 0 <= port <= 65535:
        raise ValueError(f"the port of {what} must be from 0 to 65535, not {port!r}")
    return listener


def _listener_name(name: object, earlier: Iterable[ClientListener]) -> str:
    if not (isinstance(name, str) and re.fullmatch(r"[A-Za-z][\w-]*", name, re.ASCII)):
        raise ValueError(
            "a listener's name must start with a letter and contain only letters, digits, '_' "
            f"and '-', not {name!r}"
        )
    taken = [*(each.name for each in earlier), *NODE_LISTENERS]
    if name.upper() in taken:
        raise ValueError(
            f"listener {name} needs another name, because these are in use: {', '.join(taken)}"
        )
    return name.upper()


def _users_and_acls(
    dicts: Iterable[Mapping[str, Any]],
) -> tuple[dict[str, str], frozenset[Acl] | None]:
    """Return the passwords by user and the ACLs, collected from the "users" and "rights" options of
    all listeners. The ACLs are None if no listener has "rights".
    """
    names: list[Any] = []
    passwords: dict[Any, Any] = {}
    acls: frozenset[Acl] | None = None
    for fields in dicts:
        users, rights = fields.get("users") or (), fields.get("rights")
        if not isinstance(rights, Mapping | None):
            raise ValueError(
                f"'rights' must map each user to a list of permissions, not {rights!r}"
            )
        names += [*_as_list(users), *(rights or ())]
        for user, password in users.items() if isinstance(users, Mapping) else ():
            if passwords.setdefault(user, password) != password:
                raise ValueError(f"the user {user!r} must have the same password on all listeners")
        if rights is not None:
            own = (acl for user, each in rights.items() for acl in parse_permissions(user, each))
            acls = frozenset((*(acls or ()), *own))
    return _passwords([ADMIN, *names], passwords), acls


def _passwords(names: list[Any], given: Mapping[str, Any]) -> dict[str, str]:
    for name in names:
        if not (isinstance(name, str) and re.fullmatch(r"\w[\w.-]{0,63}", name, re.ASCII)):
            raise ValueError(
                f"a user name must have 1 to 64 letters, digits, '_', '.' or '-', not {name!r}"
            )
        if name == "ANONYMOUS":
            raise ValueError("the user name ANONYMOUS is reserved for connections between nodes")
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
