"""Runs one loop of the manual as a process, and interrupts it while it has records in hand.

The loop's own code is unchanged. Only its topic, group and timeouts are replaced, and the function
to which it passes each record. The processes of a loop share a directory:

- `NAME.handled` has a line for each value that the process NAME has handled.
- `NAME.order` is written by the test. It is `stop`, `kill` or `hold`, and takes effect at the next
  record. `hold` creates `NAME.holding`, and lasts until the test removes that file.
"""

import asyncio
import os
import signal
import sqlite3
import sys
import threading
import time
from functools import partial
from pathlib import Path
from types import SimpleNamespace

from harness.documents import load_examples, load_program
from harness.waiting import wait_until

from minikafka_client import ClientError, Timeout, TransactionHandle

TOPIC = "numbers"
SESSION_TIMEOUT_MS = 4000
CALL_TIMEOUT_MS = 2000
STEP_TIMEOUT_S = 120
_JOB_INTERVAL_S = 0.5


class Process:
    """Each public method runs the manual's program or function of that name."""

    def __init__(self, page, loop, bootstrap, files, timeouts):
        self._loop, self._bootstrap, self._files = loop, bootstrap, Path(files)
        is_guide = page.startswith("client/")
        self._page = (
            load_program(page, f"{loop}.py", bootstrap) if is_guide else load_examples(page)
        )
        self._is_impatient = timeouts == "short"
        self._consumer = None
        self._is_stopping = False
        self._obeying = threading.Lock()
        for name in ("Consumer", "ShareConsumer"):
            if kind := getattr(self._page, name, None):
                setattr(self._page, name, partial(self._new_consumer, kind))
        for name in ("Service", "ShareService", "run"):
            if kind := getattr(self._page, name, None):
                setattr(self._page, name, partial(self._new_service, kind))
        # A loop's own handler replaces this one.
        signal.signal(signal.SIGTERM, self._stop)

    def worker(self):
        self._page.print = lambda what, value: what == "billed" and self._handle(value)
        self._page.start()

    def store(self):
        class Database(sqlite3.Connection):
            def executemany(db, statement, rows):
                self._handle(*(value for *_, value in rows))
                return super().executemany(statement, rows)

        self._page.db = sqlite3.connect("orders.db", factory=Database)
        self._repeat(self._page.start)

    def retry(self):
        failed = set()

        async def handle(record):
            # A failure repeats its whole list, so only the process's first record fails.
            if not failed:
                failed.add(record.value)
                raise OSError
            self._handle(record.value)

        async def main():
            async with self._page.Consumer(self._bootstrap, group="", start="earliest") as consumer:
                await self._page.retry(consumer, handle)

        asyncio.run(main())

    def load(self):
        self._page.print = lambda values: self._handle(*values)
        self._repeat(lambda: asyncio.run(self._page.load(self._bootstrap)))

    def counter(self):
        self._page.print = lambda _, value: self._handle(value)
        self._page.start()

    def adder(self):
        self._page.int = lambda value: self._handle(value) or 0
        self._page.start()

    def sink(self):
        def store(db, records):
            if records:
                self._obey()
            original(db, records)
            self._note(record.value for record in records)

        original, self._page.store = self._page.store, store
        self._page.sink(self._bootstrap, str(self._files.with_name("db")))

    def mirror(self):
        known = set()

        def on_change(table):
            self._handle(*table.keys() - known)
            known.update(table)

        self._page.mirror(self._bootstrap, TOPIC, on_change)

    def audit(self):
        def handle_and_post(transaction, topic, value, **fields):
            self._handle(value)
            post(transaction, topic, value, **fields)

        self._page.Producer = partial(self._new_transactional_producer, self._page.Producer)
        post, TransactionHandle.post = TransactionHandle.post, handle_and_post
        self._page.start()

    def minutes(self):
        def list_instead_of_adding(values):
            self._handle(*values)
            return [value.decode() for value in values]

        self._page.Producer = partial(self._new_transactional_producer, self._page.Producer)
        self._page.parse = lambda record: SimpleNamespace(celsius=record.value)
        self._page.sum = list_instead_of_adding
        self._page.start()

    def billing(self):
        self._page.deserialize_json = lambda value: {"price": int(value), "quantity": 1}
        self._page.print = lambda _, total: self._handle(b"%d" % total)
        self._page.start()

    def renderer(self):
        self._page.print = lambda *fields: self._handle(fields[-1])
        self._page.start()

    def mailer(self):
        self._page.print = lambda _, value: self._handle(value)
        self._page.start()

    def _new_consumer(self, kind, bootstrap, *_topics, **options):
        if self._is_impatient and "group" in options and kind.__name__ == "Consumer":
            options.setdefault("auto_commit_ms", 100)
        self._consumer = kind(bootstrap, TOPIC, **self._adjust(kind, options))
        return self._consumer

    def _new_transactional_producer(self, kind, bootstrap, **options):
        options["transactional_id"] = f"{self._loop}-{self._files.name}"
        if self._is_impatient:
            for name in ("transaction_timeout_ms", "delivery_timeout_ms"):
                options[name] = CALL_TIMEOUT_MS
        return kind(bootstrap, **options)

    def _new_service(self, kind, handler, bootstrap, *_topics, **options):
        return kind(handler, bootstrap, TOPIC, **self._adjust(kind, options))

    def _adjust(self, kind, options):
        if "group" in options:
            options["group"] = self._loop
        if "group" in options and not kind.__name__.startswith("Share"):
            options["heartbeat_interval_ms"] = 200
            if self._is_impatient:
                options["session_timeout_ms"] = SESSION_TIMEOUT_MS
        if self._is_impatient:
            options["request_timeout_ms"] = options["api_timeout_ms"] = CALL_TIMEOUT_MS
        return options

    def _repeat(self, job):
        """Run a job that ends by itself again and again, as a scheduler would."""
        while not self._is_stopping:
            try:
                job()
            except ClientError as error:
                if not self._is_impatient:
                    raise
                sys.stderr.write(f"the job failed: {error}\n")
            time.sleep(_JOB_INTERVAL_S)

    def _stop(self, *_):
        self._is_stopping = True
        self._consumer.stop()

    def _handle(self, *values):
        if values:
            self._obey()
            self._note(values)

    def _note(self, values):
        with self._files.with_suffix(".handled").open("ab") as file:
            file.write(b"".join(value + b"\n" for value in values))

    def _obey(self):
        file = self._files.with_suffix(".order")
        with self._obeying:  # The blocking service calls its handler in several threads.
            if not (order := file.exists() and file.read_text()):
                return
            file.unlink()
        if order == "hold":
            holding = self._files.with_suffix(".holding")
            holding.touch()
            wait_until(lambda: not holding.exists(), timeout_s=2 * STEP_TIMEOUT_S)
        else:
            os.kill(os.getpid(), signal.SIGTERM if order == "stop" else signal.SIGKILL)


def main(page, loop, bootstrap, files, timeouts):
    while True:
        try:
            return getattr(Process(page, loop, bootstrap, files, timeouts), loop)()
        except Timeout as error:
            # The short timeouts are meant for the outage, but a busy machine exceeds them too.
            if Path(files).with_suffix(".handled").exists():
                raise
            sys.stderr.write(f"the start failed: {error}\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
