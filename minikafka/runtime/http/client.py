"""A minimal HTTP client for occasional requests, such as those to an identity provider.

Each request runs in its own daemon thread, so an unresponsive server blocks neither the event loop
nor the node's shutdown. The client connects only to the given address. It does not use proxies or
follow redirects.
"""

import asyncio
import ssl
import time
from collections.abc import Mapping
from contextlib import closing
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from minikafka import __version__
from minikafka.runtime.pipes import wait_in_thread

_BODY_MAX_BYTES: Final = 1 << 20
_USER_AGENT: Final = {"User-Agent": f"minikafka/{__version__}"}
"""Web application firewalls commonly reject requests without this header."""


class HttpRequest(NamedTuple):
    """An HTTP request: a POST if it has a `body`, otherwise a GET. `tls` is used for https URLs.

    If `enough_bytes` is set, the client stops reading the response once it has that much.
    """

    url: str
    headers: Mapping[str, str]
    body: bytes | None = None
    tls: ssl.SSLContext | None = None
    timeout_s: float = 20.0
    enough_bytes: int | None = None

    def __repr__(self) -> str:
        return "HttpRequest(...)"  # The headers may contain secrets.


async def send(request: HttpRequest) -> tuple[int, bytes]:
    """Send a request and return the status code and body of the response.

    Raises `OSError` if the request fails or exceeds its timeout.
    """
    try:
        async with asyncio.timeout(request.timeout_s):
            return await wait_in_thread(lambda: _run(request))
    except TimeoutError:
        raise TimeoutError(f"no HTTP response within {request.timeout_s:g} s") from None


def _run(request: HttpRequest) -> tuple[int, bytes]:
    try:
        return _exchange(request)
    except OSError:
        raise  # A certificate error is also a ValueError, and its message is worth keeping.
    except (HTTPException, ValueError) as error:
        raise OSError(f"the HTTP request failed ({type(error).__name__})") from None


def _exchange(request: HttpRequest) -> tuple[int, bytes]:
    url, timeout_s = urlsplit(request.url), request.timeout_s
    deadline = time.monotonic() + timeout_s
    address = url.netloc.rpartition("@")[2]
    if url.scheme == "https":
        tls = request.tls
        connection: HTTPConnection = HTTPSConnection(address, timeout=timeout_s, context=tls)
    else:
        connection = HTTPConnection(address, timeout=timeout_s)
    with closing(connection):
        target = url._replace(scheme="", netloc="", fragment="").geturl() or "/"
        method = "GET" if request.body is None else "POST"
        connection.request(method, target, request.body, {**_USER_AGENT, **request.headers})
        with connection.getresponse() as response:
            body = b""
            while piece := response.read1(_BODY_MAX_BYTES):
                body += piece
                if request.enough_bytes is not None and len(body) >= request.enough_bytes:
                    break
                if len(body) > _BODY_MAX_BYTES or time.monotonic() > deadline:
                    raise OSError(
                        "the HTTP response exceeds the size limit or did not arrive within the "
                        "timeout"
                    )
            return response.status, body
