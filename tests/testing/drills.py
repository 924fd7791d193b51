"""Drills the services in `drilled_*.py`, and lists a bug for each incident."""

import sys
import threading
from contextlib import closing, contextmanager, suppress
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from socketserver import StreamRequestHandler, TCPServer

from harness.brokers.broker import free_port

from minikafka.testing.drill.engine import run_case
from minikafka.testing.drill.plan import Plan

SERVICE = [sys.executable, "-P", str(Path(__file__).with_name("drilled_service.py"))]
BUGS = [
    ("calm", "commits_too_far", "overcommitted"),
    ("tombstone", "needs_value", "stuck"),
    ("retry", "acks_one", "repeated"),
    ("crash_before_commit", "commits_when_idle", "repeated"),
    ("crash_after_commit", "commits_first", "lost"),
    ("revocation", "marks_on_receipt", "lost"),
    ("rebalance", "hangs_after_refusal", "stuck"),
    ("crash_in_outage", "short_flush", "lost"),
    ("dependency_down", "skips_failures", "lost"),
    ("stop_in_outage", "hasty_stop", "lost"),
    ("refused_write", "skips_failures", "lost"),
    ("refused_write", "dead_letters", "lost"),
    ("leader_lost", "acks_one", "lost"),
    ("new_partition", "latest", "lost"),
    ("transactions", "uncommitted", "read_aborted"),
]
"""An incident, the service's argument, and the kind of the failure."""
SINK = [sys.executable, "-P", str(Path(__file__).with_name("drilled_sink.py"))]
SINK_BUGS = [
    ("crash_after_commit", "starts_at_end", "lost"),
    ("dependency_down", "skips_resets", "lost"),
    ("dependency_down", "skips_timeouts", "lost"),
    ("dependency_down", "skips_refusals", "lost"),
    ("dependency_down", "gives_up", "lost"),
    ("stop_in_dependency_down", "commits_at_stop", "lost"),
    ("lost_reply", "marks_first", "lost"),
    ("lost_reply", "retries", "repeated"),
    ("scale_out", "commits_on_revoke", "lost"),
]
PRODUCER = [sys.executable, "-P", str(Path(__file__).with_name("drilled_producer.py"))]
PRODUCER_BUGS = [
    ("calm", "endpoint drops_some", "lost"),
    ("retry", "endpoint acks_one", "repeated"),
    ("retry", "endpoint no_retries stays_broken", "stuck"),
    ("retry", "outbox no_retries passes_failures", "reordered"),
    ("crash_in_outage", "endpoint answers_early flushes_at_stop", "lost"),
    ("crash_in_outage", "shipper answers_early", "lost"),
    ("dependency_down", "endpoint ignores_store", "lost"),
    ("stop_in_outage", "endpoint answers_early", "lost"),
    ("refused_write", "endpoint ignores_errors", "lost"),
    ("refused_write", "outbox ignores_errors", "lost"),
    ("leader_lost", "endpoint acks_one", "lost"),
    ("stop_in_dependency_down", "endpoint ignores_store", "lost"),
    ("lost_reply", "endpoint marks_first", "lost"),
]


class Store(TCPServer):
    """The sink's database. `add N` appends a result, and `mark N` answers whether N is new."""

    class Request(StreamRequestHandler):
        def handle(self):
            with suppress(ConnectionError):
                if request := self.rfile.readline().split():
                    values = self.server.added if request[0] == b"add" else self.server.marked
                    values.append(request[1])
                    self.wfile.write(b"new" if values.count(request[1]) == 1 else b"old")

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Request)
        self.added, self.marked = [], []
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever).start()

    def server_close(self):
        self.shutdown()
        super().server_close()

    def arguments(self):
        return {
            "topic": "orders",
            "group": "billing",
            "record": str,
            "results": lambda: [*self.added],
            "dependencies": {"db": self.address},
            "env": {"STORE": "{db}"},
        }

    def drill(self, kafka, incident, *traits, **options):
        return run_case(kafka, Plan([*SINK, *traits], **self.arguments() | options), incident)


@contextmanager
def outage(directory):
    (directory / "down").touch()
    yield
    (directory / "down").unlink()


def arguments(kafka, directory):
    return {
        "topic": "orders",
        "group": "billing",
        "record": str,
        "results": lambda: [each.value for each in kafka.records("invoices")],
        "outputs": ["invoices"],
        "dead_letter_topic": "dead",
        "outages": [partial(outage, directory)],
        "cwd": directory,
    }


def drill(kafka, directory, incident, *traits, command=SERVICE, **options):
    plan = Plan([*command, *traits], **arguments(kafka, directory) | options)
    return run_case(kafka, plan, incident)


def drill_producer(kafka, directory, incident, service, attempts=1, **options):
    """Drill `drilled_producer.py`, whose arguments are the words of `service`."""
    port = free_port()

    def post(number):
        return any(post_once(number) for _ in range(attempts))

    def post_once(number):
        with closing(HTTPConnection("127.0.0.1", port)) as api:
            api.request("POST", "/", str(number))
            return api.getresponse().status == 200

    def append(number):
        with (directory / "app.log").open("a") as log:
            log.write(f"{number}\n")
        return True

    def insert(number):
        (directory / f"{number}.row").touch()
        return True

    (directory / "app.log").touch()
    defaults = {
        "send": {"endpoint": post, "shipper": append, "outbox": insert}[service.split()[0]],
        "results": lambda: [each.value for each in kafka.records("orders")],
        "outputs": ["orders"],
        "command": [*PRODUCER, *service.split()],
        "cwd": directory,
    }
    env = {"PORT": port, "STORE": "{db}" if "dependencies" in options else ""}
    return run_case(kafka, Plan(**defaults | options, env=env), incident)
