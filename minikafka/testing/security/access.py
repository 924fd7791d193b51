"""Who gets in and what each may do: the cluster's options, as its faults have changed them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any

from minikafka.testing.active_faults import Undo
from minikafka.testing.processes.nodes import Nodes
from minikafka.testing.security.options import Acl, SecurityOptions, parse_rights, require_password

if TYPE_CHECKING:
    from minikafka.testing.security.keys import Keys

Change = tuple[Callable[[], None], Undo]
"""What begins a fault, and what ends it."""


class Access:
    """Owns the changes in effect. The state of what one concerns is derived from all of them, so
    they may overlap and end in any order. Methods raise ValueError for what the cluster lacks.
    """

    def __init__(self, nodes: Nodes, keys: Keys | None) -> None:
        self._nodes = nodes
        self._keys = keys
        self._passwords: list[tuple[str, str]] = []
        self._revoked: list[tuple[Acl, ...]] = []
        self._expired: list[str | None] = []
        self._expired_tokens: list[None] = []
        self._renewal_count = 0

    def set_up(self) -> None:
        """Put the passwords of SCRAM and the ACLs into the metadata of a new cluster."""
        if self._keys is not None:
            options = self._keys.options
            if options.kind.startswith("scram"):
                self._commit("security.set_scram", options.mechanism, options.passwords)
            if options.acls:
                self._commit("security.set_acls", sorted(options.acls), ())

    def changed_password(self, user: str, password: str) -> Change:
        """From the next login on."""
        options = self._options("passwords", "plain", "scram-sha-256", "scram-sha-512")

        def apply() -> None:
            passwords = {**options.passwords, **dict(self._passwords)}
            if options.kind == "plain":
                assert self._keys is not None, "it has passwords"
                self._commit("security.set_config", *self._keys.listener_jaas(passwords))
            else:
                self._commit("security.set_scram", options.mechanism, {user: passwords[user]})

        entry = options.require_user(user), require_password(password)
        return _change(self._passwords, entry, apply)

    def revoked(self, user: str, rights: Iterable[str]) -> Change:
        """Some of the user's rights, or all if none is named."""
        options = self._keys and self._keys.options
        if not options or options.acls is None:
            raise ValueError("this cluster has no rights: see the argument `security`")
        own = {acl for acl in options.acls if acl.user == options.require_user(user)}
        acls = tuple(parse_rights(user, rights) or own)
        if not acls or not own.issuperset(acls):
            raise ValueError(f"{user} was not given {', '.join(rights) or 'any right'}")

        def apply() -> None:
            gone = {acl for each in self._revoked for acl in each}
            self._commit("security.set_acls", [acl for acl in acls if acl not in gone], [*gone])

        return _change(self._revoked, acls, apply)

    def expired_certificate(self, user: str | None) -> Change:
        """The brokers', or the one in a user's file."""
        keys = self._keys
        if keys is None or not keys.options.has_tls:
            raise ValueError("this cluster has no certificates: see the argument `security`")
        if user is not None:
            self._options("certificates of users", "mtls").require_user(user)

        def apply() -> None:
            keys.issue(user, is_expired=user in self._expired)
            self._renewal_count += 1
            self._nodes.impose("listener.read_keys", self._renewal_count)

        return _change(self._expired, user, apply)

    def expired_tokens(self) -> Change:
        """Whichever is shown."""
        self._options("tokens", "oauthbearer")

        def apply() -> None:
            self._nodes.impose("listener.expire_tokens", bool(self._expired_tokens))

        return _change(self._expired_tokens, None, apply)

    def _options(self, what: str, *kinds: str) -> SecurityOptions:
        if self._keys is None or self._keys.options.kind not in kinds:
            raise ValueError(
                f"this cluster has no {what}: its security is not {' or '.join(kinds)}"
            )
        return self._keys.options

    def _commit(self, command: str, *arguments: object) -> None:
        self._nodes.spread(self._nodes.call_controller(command, *arguments))


def _change(entries: list[Any], entry: object, apply: Callable[[], None]) -> Change:
    def edit(how: Callable[[Any], None]) -> None:
        how(entry)
        apply()

    undo = Undo(partial(edit, entries.remove), is_due_at_reset=True)
    return partial(edit, entries.append), undo
