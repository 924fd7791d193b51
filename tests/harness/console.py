"""Asks a console what its page would ask."""

import json
import time
from collections.abc import Callable, Mapping
from http.client import HTTPConnection
from typing import Any, NamedTuple
from urllib.parse import urlencode, urlsplit

PATIENCE_S = 90


class Reply(NamedTuple):
    status: int
    headers: Mapping[str, str]
    body: bytes


class Refused(Exception):
    def __init__(self, reply: Reply) -> None:
        super().__init__(reply.body.decode())
        self.status = reply.status


class Visitor:
    """`get` and `post` return the JSON of the answer, and raise Refused."""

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

    def until(self, is_so: Callable[[Any], object], path: str, /, **query: object) -> Any:
        """The first answer that is so; a page asks again and again too."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                if is_so(answer := self.get(path, **query)):
                    return answer
            except Refused as refusal:
                if refusal.status == 500:
                    raise
                answer = refusal
            assert time.monotonic() < deadline, answer
            time.sleep(0.05)


def _accepted(reply: Reply) -> bytes:
    if reply.status != 200:
        raise Refused(reply)
    return reply.body
