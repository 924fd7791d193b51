"""The key and certificate files of a secured test cluster, and the broker settings
that use them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from minikafka.extras import install_hint
from minikafka.runtime.system import OPEN_FLAGS, change_name
from minikafka.runtime.unpatched import real_os
from minikafka.server.settings.jaas_text import jaas_entry
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.testing.errors import ClusterError
from minikafka.testing.other_tools import real_import
from minikafka.testing.security.options import ADMIN, ClientListener, SecurityOptions

if TYPE_CHECKING:
    from minikafka.testing.security.authority import Authority


class Keys:
    """Creates and owns a cluster's certificate authority and its private directory of keys.

    The constructor raises ClusterError if TLS is requested and the `security` extra is not
    installed.
    """

    def __init__(self, options: SecurityOptions, directory: str, host: str) -> None:
        self.options = options
        self.directory = f"{directory}/security"
        self.ca_file = f"{self.directory}/ca.pem"
        self._hosts = (host, "127.0.0.1", "localhost")
        real_os.mkdir(self.directory, 0o700)
        if options.has_tls:
            self._authority = _new_authority()
            self.write(self.ca_file, self._authority.certificate)
            for user in (None, *(options.passwords if options.of_kind("mtls") else ())):
                self.issue(user, is_expired=False)

    def key_file(self, user: str | None) -> str:
        """Return the path of the PEM file with a user's key and certificate.

        If `user` is None, return the path of the brokers' file.
        """
        return f"{self.directory}/{'broker' if user is None else f'user-{user}'}.pem"

    def issue(self, user: str | None, *, is_expired: bool) -> None:
        """Write a new key and certificate for a user, or for the brokers if `user` is None."""
        hosts = self._hosts if user is None else ()
        pem = self._authority.issue(user or "broker", hosts, is_expired=is_expired)
        self.write(self.key_file(user), pem)

    @staticmethod
    def write(path: str, content: bytes) -> None:
        """Replace a file atomically, so that no reader sees partial content."""
        flags = real_os.O_WRONLY | real_os.O_CREAT | real_os.O_TRUNC | OPEN_FLAGS
        descriptor = real_os.open(f"{path}.new", flags, 0o600)
        try:
            real_os.write(descriptor, content)
        finally:
            real_os.close(descriptor)
        change_name(real_os.replace, f"{path}.new", path)

    def broker_settings(self) -> dict[str, str]:
        """Return the TLS, SASL and authorizer settings for the brokers of a secured test cluster.

        A test can override these settings. To override one that has a listener prefix, the test
        must use the same prefix, because Kafka prefers prefixed settings.
        """
        options, settings = self.options, {}
        if options.has_tls:
            settings["ssl.keystore.location"] = self.key_file(None)
        if options.of_kind("mtls"):
            settings["ssl.truststore.location"] = self.ca_file
            settings["ssl.principal.mapping.rules"] = "RULE:^CN=([^,]*)$/$1/,DEFAULT"
        for index, listener in enumerate(options.listeners):
            prefix = f"listener.name.{listener.name.lower()}." if index else ""
            if listener.kind == "mtls":
                settings[f"{prefix}ssl.client.auth"] = "required"
            elif listener.kind == "tls" and prefix:
                settings[f"{prefix}ssl.client.auth"] = "none"
            elif listener.mechanism is not None:
                settings[f"{prefix}sasl.enabled.mechanisms"] = listener.mechanism
                settings.update([listener_jaas(listener, options.passwords)])
        if options.acls is not None:
            settings["authorizer.class.name"] = STANDARD_AUTHORIZER
        return settings

    def plain_settings(self, passwords: Mapping[str, str]) -> list[tuple[str, str]]:
        """Return the settings that make all PLAIN listeners accept the given passwords."""
        return [listener_jaas(each, passwords) for each in self.options.of_kind("plain")]

    def super_users(self, given: str) -> str:
        """Return the value of `super.users`: the test kit's own super users followed by those in
        `given`.
        """
        has_users = any(each.mechanism or each.kind == "mtls" for each in self.options.listeners)
        nodes = ["User:ANONYMOUS", f"User:{ADMIN}"] if has_users else []
        return ";".join(filter(None, [*nodes, given]))


def listener_jaas(listener: ClientListener, passwords: Mapping[str, str]) -> tuple[str, str]:
    """Return the name and value of a listener's `sasl.jaas.config` setting. For the PLAIN
    mechanism, the value lists the users and their passwords.
    """
    mechanism = listener.mechanism
    assert mechanism is not None, "the listener must use SASL"
    users = {f"user_{user}": password for user, password in passwords.items()}
    key = f"listener.name.{listener.name}.{mechanism}.sasl.jaas.config".lower()
    return key, jaas_entry(mechanism, users if mechanism == "PLAIN" else {})


def _new_authority() -> Authority:
    try:
        authority: Authority = real_import("minikafka.testing.security.authority").Authority()
    except ImportError:
        raise ClusterError(f"a test cluster with TLS needs {install_hint('security')}") from None
    return authority
