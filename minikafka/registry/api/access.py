"""Controls access to the registry.

It checks HTTP basic authentication, and rejects browser requests that come from other websites.
"""

import re
from base64 import b64decode
from collections.abc import Mapping
from hmac import compare_digest
from typing import Final

from minikafka.protocol.hosts import is_loopback
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.runtime.http.origins import is_from_other_site, names_loopback

_PRIVATE_HOST: Final = re.compile(r"([\w-]+|[\w.-]+\.internal|0\.0\.0\.0)(:\d+)?", re.IGNORECASE)
"""The names under which containers reach a registry on loopback. No public website can have one,
but a page from the local network can, so browsers may not use them.
"""


class Access:
    """Checks whether an HTTP request is allowed to use the registry.

    Args:
        host: The address on which the registry listens.
        passwords: Each user's password by user name, or None to require no authentication.
    """

    def __init__(self, host: str, passwords: Mapping[str, str] | None) -> None:
        self._is_local = is_loopback(host)
        self._credentials = (
            None
            if passwords is None
            else [f"{user}:{password}".encode() for user, password in passwords.items()]
        )

    def check(self, headers: Mapping[str, str]) -> None:
        """Raise `FORBIDDEN` or `UNAUTHORIZED` unless a request with these headers is allowed."""
        if is_from_other_site(headers):
            text = "The registry does not accept cross-site requests from browsers."
            raise RegistryError(Code.FORBIDDEN, text)
        if self._credentials is not None:
            shown = _basic_credentials(headers.get("Authorization", ""))
            if not any(compare_digest(shown, each) for each in self._credentials):
                raise RegistryError(Code.UNAUTHORIZED, "Unauthorized")
        # After DNS rebinding, another site's page appears to have the registry's origin. On a
        # public address any name is possible, but only browsers send Origin.
        elif not names_loopback(headers) and (
            "Origin" in headers or (self._is_local and not _is_from_container(headers))
        ):
            text = (
                "The registry has no authentication configured, so this request must use "
                "localhost as the host name."
            )
            raise RegistryError(Code.FORBIDDEN, text)


def _is_from_container(headers: Mapping[str, str]) -> bool:
    # A page's GET request to its own origin has neither Origin nor, without TLS, Sec-Fetch-Site.
    is_browser = headers.get("User-Agent", "").startswith("Mozilla/")
    return not is_browser and _PRIVATE_HOST.fullmatch(headers.get("Host", "")) is not None


def _basic_credentials(header: str) -> bytes:
    scheme, _, encoded = header.partition(" ")
    try:
        return b64decode(encoded) if scheme.lower() == "basic" else b""
    except ValueError:
        return b""
