"""Applies a test cluster's passwords, certificates and ACLs, and the faults that change them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any

from minikafka.testing.active_faults import Undo
from minikafka.testing.processes.nodes import Nodes
from minikafka.testing.security.options import (
    Acl,
    SecurityOptions,
    parse_permissions,
    require_password,
)

if TYPE_CHECKING:
    from minikafka.testing.security.keys import Keys

Change = tuple[Callable[[], None], Undo]
"""A pair of the function that starts an injected security fault and an `Undo` object that ends the
fault.
"""


class Access:
    """Tracks the active security faults of a cluster.

    Each password, ACL and certificate is recomputed from all active faults, so faults can overlap
    and end in any order. Methods raise ValueError if the cluster does not use the security feature
    in question.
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
        """Write the SCRAM credentials and the ACLs to the metadata of a new cluster."""
        if self._keys is not None:
            options = self._keys.options
            for mechanism in options.scram_mechanisms:
                self._commit("security.set_scram", mechanism, options.passwords)
            if options.acls:
                self._commit("security.set_acls", sorted(options.acls), ())

    def changed_password(self, user: str, password: str) -> Change:
        """Prepare a fault that changes a user's password for subsequent authentications."""
        options = self._options("passwords", "plain", "scram-sha-256", "scram-sha-512")

        def apply() -> None:
            passwords = {**options.passwords, **dict(self._passwords)}
            assert self._keys is not None, "a cluster with passwords must have a Keys object"
            for key, value in self._keys.plain_settings(passwords):
                self._commit("security.set_config", key, value)
            for mechanism in options.scram_mechanisms:
                self._commit("security.set_scram", mechanism, {user: passwords[user]})

        entry = options.require_user(user), require_password(password)
        return _change(self._passwords, entry, apply)

    def revoked(self, user: str, rights: Iterable[str]) -> Change:
        """Prepare a fault that removes the permissions in `rights` from a user. If `rights` is
        empty, the fault removes all of the user's permissions.
        """
        options = self._keys and self._keys.options
        if not options or options.acls is None:
            raise ValueError("this cluster has no ACLs; add 'rights' to its `security` argument")
        own = {acl for acl in options.acls if acl.user == options.require_user(user)}
        acls = tuple(parse_permissions(user, rights) or own)
        if not acls or not own.issuperset(acls):
            raise ValueError(f"{user} was not granted {', '.join(rights) or 'any permission'}")

        def apply() -> None:
            gone = {acl for each in self._revoked for acl in each}
            self._commit("security.set_acls", [acl for acl in acls if acl not in gone], [*gone])

        return _change(self._revoked, acls, apply)

    def expired_certificate(self, user: str | None) -> Change:
        """Prepare a fault that expires a user's certificate, or the brokers' certificate if `user`
        is None.
        """
        keys = self._keys
        if keys is None or not keys.options.has_tls:
            raise ValueError(
                "this cluster has no certificates; enable TLS with its `security` argument"
            )
        if user is not None:
            self._options("certificates of users", "mtls").require_user(user)

        def apply() -> None:
            keys.issue(user, is_expired=user in self._expired)
            self._renewal_count += 1
            self._nodes.set_on_all("listener.read_keys", self._renewal_count)

        return _change(self._expired, user, apply)

    def expired_tokens(self) -> Change:
        """Prepare a fault that makes the brokers reject every OAuth token as expired."""
        self._options("tokens", "oauthbearer")

        def apply() -> None:
            self._nodes.set_on_all("listener.expire_tokens", bool(self._expired_tokens))

        return _change(self._expired_tokens, None, apply)

    def _options(self, what: str, *kinds: str) -> SecurityOptions:
        if self._keys is None or not self._keys.options.of_kind(*kinds):
            raise ValueError(
                f"this cluster has no {what}: its security is not {' or '.join(kinds)}"
            )
        return self._keys.options

    def _commit(self, command: str, *arguments: object) -> None:
        self._nodes.wait_for_metadata(self._nodes.call_controller(command, *arguments))


def _change(entries: list[Any], entry: object, apply: Callable[[], None]) -> Change:
    def edit(how: Callable[[Any], None]) -> None:
        how(entry)
        apply()

    undo = Undo(partial(edit, entries.remove), is_due_at_reset=True)
    return partial(edit, entries.append), undo
