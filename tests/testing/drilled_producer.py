"""Producers that write to `orders`. The arguments name the kind, and then its bugs."""

import json
import os
import signal
import socket
import sys
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from importlib import import_module
from pathlib import Path

from confluent_kafka import KafkaException, Producer

TRAITS = sys.argv[2:]
SETTINGS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
if "acks_one" in TRAITS:
    SETTINGS["acks"] = 1
elif "no_retries" in TRAITS:
    SETTINGS["retries"] = 0
else:
    SETTINGS["enable.idempotence"] = True
PRODUCER = Producer(SETTINGS)


def deliver(value):
    """Return whether the record counts as written."""
    errors, topic = [], "logs" if "to_logs" in TRAITS else "orders"
    try:
        PRODUCER.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    except KafkaException as error:  # librdkafka remembers a refusal for a while.
        errors.append(error)
    ends = time.monotonic() + (0.5 if "impatient" in TRAITS else 3600)
    while not (errors or "answers_early" in TRAITS) and time.monotonic() < ends:
        PRODUCER.poll(0.02)
    is_stored = bool(errors) and errors[0] is None
    return is_stored or "answers_early" in TRAITS or "ignores_errors" in TRAITS


def is_new(value):
    """Ask the store, if there is one. Raises OSError if that fails twice."""
    host, _, port = os.environ.get("STORE", "").partition(":")
    for _ in range(2 if host else 0):
        with suppress(OSError), socket.create_connection((host, int(port)), 1) as store:
            store.sendall(b"mark " + value + b"\n")
            return store.recv(16) == b"new" or "marks_first" not in TRAITS
    if host:
        raise OSError("the store is down")
    return True


class Endpoint(BaseHTTPRequestHandler):
    is_broken, count, seen = False, 0, frozenset()

    def do_POST(self):
        value = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200 if self.publish(value) else 503)
        self.end_headers()

    @classmethod
    def publish(cls, value):
        cls.count += 1
        if "remembers_first" in TRAITS and value in cls.seen:
            return True
        cls.seen |= {value}
        try:
            if not is_new(value) or ("drops_some" in TRAITS and cls.count % 3 == 0):
                return True
        except OSError:
            return "ignores_store" in TRAITS
        if not cls.is_broken and deliver(value):
            return True
        cls.is_broken = "stays_broken" in TRAITS
        if "spools" in TRAITS:
            Path(f"{int(value)}.row").touch()
        return "spools" in TRAITS


def endpoint():
    send_rows()  # These are the spool.
    stops = []
    if "flushes_at_stop" in TRAITS:
        signal.signal(signal.SIGTERM, lambda *_: stops.append(True))
    with HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Endpoint) as server:
        server.timeout = 0.1
        while not stops:
            server.handle_request()
    PRODUCER.flush()


def send_rows():
    for row in sorted(Path().glob("*.row"), key=lambda each: int(each.stem)):
        claimed = row.rename(row.with_suffix(".claimed")) if "claims" in TRAITS else row
        if deliver(row.stem):
            claimed.unlink()
        elif "passes_failures" not in TRAITS:
            return


def outbox():
    while True:
        newest_s = max((row.stat().st_mtime for row in Path().glob("*.row")), default=0)
        if "awaits_pause" not in TRAITS or time.time() > newest_s + 3:
            send_rows()
        time.sleep(0.5)


def relay():
    with import_module("psycopg").connect(os.environ["PG"], autocommit=True) as db:
        while True:
            for (number,) in db.execute("SELECT order_id FROM outbox ORDER BY 1").fetchall():
                if not deliver(json.dumps({"id": number})):
                    break
                db.execute("DELETE FROM outbox WHERE order_id = %s", [number])
            time.sleep(0.2)


def shipper():
    """Like many shippers, it begins at the end of a file that it does not know."""
    saved = Path("position")
    with Path("app.log").open("rb") as log:
        log.seek(*([int(saved.read_text())] if saved.exists() else [0, os.SEEK_END]))
        while True:
            Path("new").write_text(str(log.tell()))
            Path("new").replace(saved)
            while not (line := log.readline()):
                PRODUCER.poll(0.05)
            if not deliver(line):
                sys.exit("cannot ship a line")


def job():
    sys.exit(not deliver(json.dumps({"id": int(sys.argv[-1])})))


if __name__ == "__main__":
    globals()[sys.argv[1]]()
