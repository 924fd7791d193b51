"""The HTTP API through which tests in other languages control a cluster."""

import json
import socket
import threading
from contextlib import closing, suppress
from http.client import HTTPConnection

import pytest

from minikafka.protocol.errors import ErrorCode
from minikafka.testing import connect, http_api
from minikafka.testing.http_api import HttpApi
from minikafka_client import ShareConsumer

CHUNKED = b"POST /create_topic HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: Chunked\r\n\r\n"


@pytest.fixture
def ask(one):
    def ask(request, body=None, headers=None):
        text = json.dumps(body) if isinstance(body, dict) else body
        with closing(HTTPConnection(*api.server_address)) as connection:
            connection.request(*request.split(), text, headers or {})
            response = connection.getresponse()
            return response.status, json.load(response)

    with HttpApi(one, 0) as api:
        assert api.server_address[0] == "127.0.0.1"
        thread = threading.Thread(target=api.serve_forever, args=(0.005,))
        thread.start()
        yield ask
        api.shutdown()
        thread.join()


def test_wait_until_consumed_for_a_share_group(one, ask, clients):
    clients.writer().send(one.create_topic("t"))
    with connect(ShareConsumer, one.bootstrap, "t", group="g", start="earliest") as worker:
        (job,) = worker.next_batch()
        status, body = ask("POST /wait_until_consumed", {"group": "g", "timeout": 0})
        assert (status, "has not finished record 0 of t-0" in body["error"]) == (417, True)
        worker.reject(job)
        assert ask("POST /wait_until_consumed", {"group": "g"}) == (200, None)
    assert ask("POST /group", {"group": "g"})[1]["committed"] == {"t-0": 1}


def test_faults_time_and_snapshots(one, ask, clients):
    assert ask("GET /")[1]["bootstrap"] == one.bootstrap
    assert ask("POST /create_topic", {"name": "t"}) == (200, "t")
    writer = clients.writer()
    assert ask("POST /faults/error", {"api": "Produce", "code": ErrorCode.INVALID_RECORD}) == (
        200,
        {"id": 1},
    )
    assert writer.send("t") == "INVALID_RECORD"
    assert ask("GET /faults/1") == (200, {"hits": 1})
    assert ask("POST /faults/1/wait", {"hits": 2, "timeout": 0})[0] == 417
    ask("DELETE /faults/1")
    assert writer.send("t", b"hi") == 0
    snapshot = ask("POST /snapshot")[1]["id"]
    ask("POST /advance", {"duration": "8d"})
    assert ask("POST /records", {"topic": "t"}) == (200, [])
    assert "advance by 8d" in [event["text"] for event in ask("POST /events")[1]]
    assert ask("POST /restore", {"snapshot": snapshot}) == (200, ["writer"])
    assert ask("POST /records", {"topic": "t"})[1][0]["value"] == {"text": "hi", "base64": "aGk="}


def test_requests_from_web_pages_are_rejected(one, ask):
    for headers in (
        {"Origin": "https://site.example"},
        {"Origin": "null"},
        {"Sec-Fetch-Site": "cross-site"},
        {"Host": "localhost.site.example:80"},
    ):
        assert ask("POST /faults/kill", {"node": 1}, headers)[0] == 403
    assert 1 in one.pids


def test_bad_requests_get_a_status_and_a_message(one, ask):
    for status, *request in (
        (404, "POST /close"),
        (404, "POST /__init__"),
        (404, "GET /reset"),
        (404, "POST /restore", {"snapshot": [1]}),
        (400, "POST /reset", "{"),
        (400, "POST /reset", "[]"),
        (400, "POST /reset", "[" * 100_000),
        (400, "POST /faults/kill", {"broker": 1}),
        (400, "POST /faults/observe", {"api": "Fetch", "count": 1 << 70}),
        (400, "POST /create_topic", {"name": "t", "partitions": "2"}),
        (400, "POST /create_topic", {"name": "a b"}),
        (411, "POST /reset", None, {"Content-Length": "-1"}),
        (411, "POST /reset", None, {"Transfer-Encoding": "gzip"}),
        (413, "POST /reset", None, {"Content-Length": "2000000"}),
    ):
        found, body = ask(*request)
        assert (found, bool(body["error"])) == (status, True), request
    assert ask("POST /faults/observe", {"api": "Fetch"})[0] == 200


@pytest.mark.parametrize(
    ("chunks", "status"),
    [
        (b'A;x=y\r\n{"name": "\r\n3\r\nt"}\r\n0\r\nTrailer: 1\r\n\r\n', 200),
        (b'd\r\n{"name": "t"}\r\nffff3\r\n' + b" " * 0xFFFF3 + b"\r\n0\r\n\r\n", 200),
        (b'd\r\n{"name": "t"}\r\nffff4\r\n', 413),
        (b'd\r\n{"name": "t"}\r\n-1\r\n', 400),
        (b'd\r\n{"name": "t"}xx', 400),
        (b"0" * 4096, 400),
    ],
    ids=["trailer", "largest", "too large", "negative", "wrong size", "endless size"],
)
def test_a_chunked_body(one, ask, chunks, status):
    port = int(ask("GET /")[1]["url"].rpartition(":")[2])
    with socket.create_connection(("127.0.0.1", port)) as client, client.makefile("rb") as response:
        client.sendall(CHUNKED + chunks)
        assert int(response.readline().split()[1]) == status
    assert ("t" in one.topics()) == (status == 200)


@pytest.mark.parametrize(
    "sent", [b"", b"POST /faults/kill HTTP/1.0\r\nHost: localhost\r\n", CHUNKED + b"2\r\n{}\r\n"]
)
@pytest.mark.parametrize("limit", ["connections", "time"])
def test_connections_without_a_complete_request_are_closed(one, monkeypatch, limit, sent):
    monkeypatch.setattr(http_api, "default_connections_max", lambda: 1)
    monkeypatch.setattr(http_api, "IDLE_TIMEOUT_S", 0.05 if limit == "time" else 3600)
    with HttpApi(one, 0) as api, socket.create_connection(api.server_address) as idle:
        idle.sendall(sent)
        api.handle_request()
        if limit == "connections":
            with closing(HTTPConnection(*api.server_address)) as connection:
                connection.request("GET", "/")
                api.handle_request()
                assert connection.getresponse().status == 200
        with suppress(ConnectionResetError):
            assert idle.recv(1) == b""
