"""An HTTP client that sends the same requests to a console as its web page does."""

import json
from collections.abc import Callable, Mapping
from http.client import HTTPConnection
from typing import Any, NamedTuple
from urllib.parse import urlencode, urlsplit

from harness.waiting import wait_until

PATIENCE_S = 90


class Reply(NamedTuple):
    status: int
    headers: Mapping[str, str]
    body: bytes


class Refused(Exception):
    def __init__(self, reply: Reply) -> None:
        super().__init__(reply.body.decode())
        self.status = reply.status


class ConsoleClient:
    """A console client. `get` and `post` return the JSON response, or raise Refused."""

    def __init__(self, url: str) -> None:
        self.port = urlsplit(url).port or 80

    def request(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes | None = None
    ) -> Reply:
        connection = HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return Reply(response.status, dict(response.getheaders()), response.read())
        finally:
            connection.close()

    def download(self, path: str, /, **query: object) -> bytes:
        return _accepted(self.request("GET", f"/api/{path}?{urlencode(query)}", {}))

    def get(self, path: str, /, **query: object) -> Any:
        return json.loads(self.download(path, **query))

    def post(self, path: str, /, **body: object) -> Any:
        headers, text = {"Content-Type": "application/json"}, json.dumps(body).encode()
        return json.loads(_accepted(self.request("POST", f"/api/{path}", headers, text)))

    def everything(self, name: str, **query: object) -> list[Any]:
        """Return a topic's records from all pages."""
        found = []
        while True:
            page = self.get("records", name=name, **query)
            assert page["missing"] == []
            found += page["records"]
            if page["next"] is None:
                return found
            query["cursor"] = page["next"]

    def until(self, is_so: Callable[[Any], object], path: str, /, **query: object) -> Any:
        """Poll a GET route until `is_so` accepts the response, and return that response.

        A rejected request is retried, except after an internal server error.
        """

        def poll() -> Any:
            try:
                return self.get(path, **query)
            except Refused as refusal:
                if refusal.status == 500:
                    raise AssertionError(f"GET {path} failed in the server") from refusal
                raise

        return wait_until(
            poll,
            is_so,
            what=f"{path} {query}",
            timeout_s=PATIENCE_S,
            interval_s=0.05,
            tolerate=Refused,
        )


def _accepted(reply: Reply) -> bytes:
    if reply.status != 200:
        raise Refused(reply)
    return reply.body
