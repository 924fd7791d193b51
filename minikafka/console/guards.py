"""Access control for the console.

The console serves local users, or clients that present its token. It always rejects requests from
other websites.
"""

from collections.abc import Mapping
from hmac import compare_digest
from http import HTTPStatus
from typing import Final
from urllib.parse import unquote_to_bytes

from minikafka.console.arguments import RequestError
from minikafka.runtime.http.origins import is_from_other_site, names_loopback

TOKEN_HEADER: Final = "X-Console-Token"
"""The HTTP header that carries the console's access token. A cookie would be unsafe, because
browsers send cookies to every port of a host and with cross-site requests.
"""

RESPONSE_HEADERS: Final = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'"
    ),
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


def check_host(headers: Mapping[str, str], token: str | None) -> None:
    """Reject a request whose Host header is not a loopback name, to prevent DNS rebinding.

    If the console has a token, any host name is allowed, because the token protects the data.
    """
    if token is None and not names_loopback(headers):
        text = "A console without a token can only be opened as localhost."
        raise RequestError(text, HTTPStatus.FORBIDDEN)


def check_caller(headers: Mapping[str, str], token: str | None) -> None:
    """Reject cross-origin requests. If the console has an access token, also reject requests that
    do not carry that token.
    """
    if is_from_other_site(headers):
        raise RequestError(
            "The console does not accept requests from other sites.", HTTPStatus.FORBIDDEN
        )
    shown = unquote_to_bytes(headers.get(TOKEN_HEADER, "").encode(errors="replace"))
    if token is not None and not compare_digest(shown, token.encode()):
        text = "This console requires a token. Open the URL that the console printed at startup."
        raise RequestError(text, HTTPStatus.UNAUTHORIZED)


def check_change(content_type: str, *, read_only: bool) -> None:
    """Reject a POST request if the console is read-only or if the body is not JSON.

    Requiring JSON blocks requests from plain HTML forms on other sites. A read-only console rejects
    even previews, because a rule without exceptions also covers future routes.
    """
    if read_only:
        raise RequestError("This console is read-only.", HTTPStatus.FORBIDDEN)
    if content_type != "application/json":
        raise RequestError(
            "A request that makes a change must have a JSON body.",
            HTTPStatus.UNSUPPORTED_MEDIA_TYPE,
        )
