"""The drill's proxy, and the rules for dependencies and optional incidents, without a cluster."""

import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.testing.drill import proxy
from minikafka.testing.drill.dependencies import Dependency
from minikafka.testing.drill.engine import require_incidents, skip_case
from minikafka.testing.drill.incidents import OPTIONAL
from minikafka.testing.drill.plan import Plan, drill_values
from minikafka.testing.drill.summary import summary
from minikafka.testing.drill.verdicts import Verdict
from minikafka.testing.placeholders import fill

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="a drill needs POSIX")

DB = {"dependencies": {"db": "[::1]:5432"}}


class Bench:
    """A server behind a proxy. The test plays both the service and the server."""

    def __init__(self, stack):
        self.stack = stack
        self.server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.server.settimeout(TIMEOUT_S)
        target = f"127.0.0.1:{self.server.getsockname()[1]}"
        self.db = stack.enter_context(closing(Dependency("db", target)))

    def connect(self):
        address = "127.0.0.1", self.db.status().port
        return self.stack.enter_context(socket.create_connection(address, TIMEOUT_S))

    def accept(self):
        connection = self.stack.enter_context(self.server.accept()[0])
        connection.settimeout(TIMEOUT_S)
        return connection


@pytest.fixture
def bench():
    with ExitStack() as stack:
        yield Bench(stack)


def exchange(sender, receiver, data):
    sender.sendall(data)
    return receiver.recv(len(data))


def read_all(connection):
    with connection.makefile("rb") as file:
        return file.read()


def test_large_data_and_a_half_close_pass_through(bench):
    service, server, data = bench.connect(), bench.accept(), bytes(range(256)) * 50_000
    with ThreadPoolExecutor() as pool:
        for sender, receiver in (service, server), (server, service):
            received = pool.submit(read_all, receiver)
            sender.sendall(data)
            sender.shutdown(socket.SHUT_WR)
            assert received.result() == data
    assert (bench.db.status().hits, bench.db.status().failures) == (0, 0)


def test_a_reset_ends_both_sides_and_every_new_connection(bench):
    service, server = bench.connect(), bench.accept()
    with bench.db.failing("reset"):
        for action in (lambda: service), (lambda: server), bench.connect:
            with pytest.raises(ConnectionResetError):
                action().recv(1)
    assert (bench.db.status().hits, bench.db.status().attempts) == (2, 1)
    assert exchange(bench.connect(), bench.accept(), b"1") == b"1"


@pytest.mark.skipif(sys.platform != "linux", reason="macOS is reported to hang instead")
def test_a_stop_refuses_connections_and_keeps_its_port(bench):
    for _ in range(2):
        service, server = bench.connect(), bench.accept()
        with bench.db.failing("stop"):
            for each in service, server:
                with pytest.raises(ConnectionResetError):
                    each.recv(1)
            with pytest.raises(ConnectionRefusedError):
                bench.connect()
            with pytest.raises(OSError, match="in use"):
                socket.create_server(("127.0.0.1", bench.db.status().port))
        assert exchange(bench.connect(), bench.accept(), b"1") == b"1"
    assert (bench.db.status().hits, bench.db.status().failures) == (0, 0)


def test_a_hang_delivers_only_what_the_service_still_waits_for(bench):
    patient, patients_server = bench.connect(), bench.accept()
    hasty, hastys_server = bench.connect(), bench.accept()
    with bench.db.failing("hang"):
        patient.sendall(b"1")
        for each in hasty, bench.connect():
            each.sendall(b"2")
            each.close()
        bench.connect().sendall(b"3")
        wait_until(lambda: bench.db.status().connections == 4)
    assert patients_server.recv(1) == b"1"
    with pytest.raises(ConnectionResetError):
        hastys_server.recv(1)
    assert bench.accept().recv(1) == b"3"


def test_only_the_chosen_reply_is_lost_and_its_request_arrives(bench):
    with bench.db.failing("lose", 2):
        service, server = bench.connect(), bench.accept()
        assert exchange(server, service, b"hello") == b"hello"  # A greeting is no reply.
        assert exchange(service, server, b"1") == exchange(server, service, b"1") == b"1"
        assert exchange(service, server, b"2") == b"2"
        with pytest.raises(ConnectionResetError):
            exchange(server, service, b"2")
        service, server = bench.connect(), bench.accept()
        assert exchange(service, server, b"3") == exchange(server, service, b"3") == b"3"
    assert bench.db.status().hits == 1


def test_the_servers_own_refusals_and_unanswered_requests_are_counted(bench):
    for requests, drops in ([], 0), ([b"cancel"], 1), ([b"1", b"quit"], 0):
        service, server = bench.connect(), bench.accept()
        for each in requests:
            exchange(service, server, each)
            if each != requests[-1]:
                exchange(server, service, each)
        server.close()
        assert service.recv(1) == b""
        assert bench.db.status().drops == drops
    bench.server.close()
    with pytest.raises(ConnectionResetError):
        bench.connect().recv(1)
    assert bench.db.status().failures == 1
    assert "cannot connect to the dependency db" in bench.db.connection_error()


def test_the_proxy_ends_with_its_pipe():
    command = [sys.executable, "-I", "-S", proxy.__file__, "127.0.0.1", "1"]
    assert subprocess.run(command, input=b"", timeout=TIMEOUT_S).returncode == 0


def plan(word="{db}", **options):
    return Plan(["service", word], "orders", group="billing", record=str, results=list, **options)


def test_only_declared_names_are_replaced():
    text = "{db} {db.host} {db.port} {db.name} {cache} {drill.instance} {instance} ${db}"
    expected = "[::1]:5432 ::1 5432 {db.name} {cache} 2 {instance} ${db}"
    assert fill(text, drill_values(DB["dependencies"], 2)) == expected


@pytest.mark.parametrize(
    ("word", "options", "message"),
    [
        ("{db.host}", DB, "not given the dependency db"),
        ("", DB | {"env": {"KAFKA_BOOTSTRAP_SERVERS": "{db}"}}, "not given the dependency db"),
        ("{port}", {"dependencies": {"port": "localhost:1"}}, "reserved"),
        ("{db}", {"dependencies": {"db": "redis://:secret@localhost:1"}}, "HOST:PORT"),
        ("{db}", {"dependencies": {"db": "localhost:65536"}}, "HOST:PORT"),
        ("{db}", {"outage_length": "soon"}, "not a duration"),
        ("{db}", {"skip": ["all"]}, "no incident 'all'"),
    ],
)
def test_a_wrong_argument_is_refused(word, options, message):
    with pytest.raises(ValueError, match=message) as caught:
        require_incidents(plan(word, **options))
    assert "secret" not in str(caught.value)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, ""),
        ({"outages": [ExitStack]}, "stop_in_dependency_down"),
        (DB, "stop_in_dependency_down lost_reply"),
        ({"include": "all"}, "transactions scale_out"),
        (
            DB | {"include": ["all"], "skip": ["lost_reply", "transactions"]},
            "stop_in_dependency_down scale_out",
        ),
        ({"outages": [ExitStack], "skip": ["stop_in_dependency_down"]}, ""),
    ],
)
def test_optional_incidents_run_only_on_request(options, expected):
    chosen = plan(**options)
    assert [name for name in OPTIONAL if not skip_case(chosen, name, [])] == expected.split()


def test_a_skipped_incident_says_if_a_dependency_would_include_it():
    hinted = [name for name in OPTIONAL if "a dependency" in skip_case(plan(), name, []).reason]
    assert hinted == ["stop_in_dependency_down", "lost_reply"]


def test_the_summary_says_what_was_not_tried():
    verdicts = [
        Verdict("dependency_down", "skipped", "unreached", timeline=["started"]),
        Verdict("transactions", "skipped", "excluded"),
        Verdict("lost_reply", "passed", timeline=["started"]),
    ]
    counts, outages, optional = summary(verdicts, OPTIONAL, can_hinder_work=True)
    assert counts.endswith("1 incident did not reach the service: dependency_down")
    assert outages.startswith("No outage reached the service")
    assert optional.endswith("did not run: transactions, stop_in_dependency_down, scale_out")
