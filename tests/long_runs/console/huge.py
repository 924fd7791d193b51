"""Measures the console on a cluster with 10,000 partitions, 10,000 groups and 5 MB records.

Run it with `python -m long_runs.console.huge`. It prints how long each page takes to load in a new
console, and the broker's CPU use when the page opens and while it stays open. It exits with status
1 if a target is missed. The times are only meaningful on an idle machine. Screenshots are written
to build/console.
"""

# ruff: noqa: T201 -- a program's output

import argparse
import asyncio
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from harness.brokers.broker import RunningBroker, Software
from playwright.sync_api import Browser, Page, expect

from long_runs.console.chromium import chromium, in_other_thread, window
from long_runs.console.pictures import take, take_each
from minikafka.experiments.lab.meters import cpu_s
from minikafka.operations import Survey
from minikafka_client import Admin, NewTopic, Producer, TopicPartition

FIRST_VIEW_S = 1.0
CORE_SHARE = 0.02
OPENING_S = 20
SMALL = ("small-topic", "small-group")
"""These pages are measured before the cluster grows, because small clusters are polled more."""
PAGES = {
    "small-topic": ("topic?name=small", "high watermark"),
    "small-group": ("group?id=small", "small-11"),
    "cluster": ("cluster", "Metadata quorum"),
    "topic": ("topic?name=wide", "high watermark"),
    "groups": ("groups", "group-00001"),
    "transactions": ("transactions", "No partition is blocked"),
    "records": ("records?name=large&order=follow", "full size 5.0 MB"),
}


async def begin(bootstrap: str) -> None:
    async with Admin(bootstrap) as admin:
        await admin.create_topic(NewTopic("small", 12))
        await admin.alter_group_offsets("small", {TopicPartition("small", n): 0 for n in range(12)})


async def fill(bootstrap: str) -> None:
    async with Admin(bootstrap, api_timeout_ms=600_000, request_timeout_ms=600_000) as admin:
        await admin.create_topic(NewTopic("wide", 5000))
        for number in range(100):
            await admin.create_topic(NewTopic(f"topic-{number:03}", 50))
        await admin.create_topic(NewTopic("large", 1, configs={"max.message.bytes": 6_000_000}))
        async with Producer(bootstrap) as producer:
            for number in range(60):
                await producer.send(
                    "large", b'{"n": %d, "text": "%b"}' % (number, b"x" * 5_000_000)
                )
                await producer.send("wide", b"v", partition=number % 7)
        await Survey(admin, 600).each(
            range(10_000),
            str,
            lambda n, _: admin.alter_group_offsets(
                f"group-{n:05}", {TopicPartition("wide", n % 5000): 0}
            ),
        )
        assert len(await admin.list_groups()) > 10_000


@contextmanager
def console_process(bootstrap: str) -> Iterator[tuple[str, int]]:
    """Run a console in a subprocess, and yield its URL and process id."""
    words = [sys.executable, "-m", "minikafka.cli.main", "console", "-b", bootstrap, "--port", "0"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().split()[-1], process.pid
        finally:
            process.terminate()


def share_of_a_core(pids: list[int], seconds: float) -> float:
    before = cpu_s(pids)
    time.sleep(seconds)
    return (cpu_s(pids) - before) / seconds


def peak_megabytes(pid: int) -> int:
    with open(f"/proc/{pid}/status") as status:
        return next(int(line.split()[1]) // 1000 for line in status if line.startswith("VmHWM"))


def open_page(page: Page, url: str, name: str) -> float:
    """Open one of `PAGES`, and return the seconds until it shows the cluster's data."""
    (address, text), began_s = PAGES[name], time.monotonic()
    page.goto(f"{url}#/{address}", wait_until="commit")
    page.wait_for_function("text => document.body?.innerText.includes(text)", arg=text)
    return time.monotonic() - began_s


def first_view_s(browser: Browser, node: RunningBroker) -> float:
    """Return the median time in which five new consoles show the cluster's page."""
    times = []
    for _ in range(5):
        # The window opens first, because Chromium keeps two cores busy for a second even if it
        # stays empty. The console's start covers that time.
        with window(browser) as page, console_process(node.bootstrap) as (url, _):
            times.append(open_page(page, url, "cluster"))
    return median(times)


def measure(browser: Browser, node: RunningBroker, name: str, seconds: float, idle: float) -> bool:
    """Measure one page and return whether the broker's CPU use meets its target."""
    broker = [node.pid]
    with console_process(node.bootstrap) as (url, pid), window(browser) as page:
        began_s, both_s, broker_s = time.monotonic(), cpu_s([pid, *broker]), cpu_s(broker)
        first_s = open_page(page, url, name)
        first_cpu_s = cpu_s([pid, *broker]) - both_s
        time.sleep(OPENING_S)
        opening_s = cpu_s(broker) - broker_s - idle * (time.monotonic() - began_s)
        share = share_of_a_core(broker, seconds) - idle
        expect(page.get_by_role("alert")).to_have_count(0)
        take(page, f"measured-{name}")
        print(
            f"{name:<13} {first_s:8.2f} s {first_cpu_s:10.2f} s {opening_s:12.2f} s "
            f"{share:12.2%} {peak_megabytes(pid):10} MB",
            flush=True,
        )
    return share < CORE_SHARE


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=120, help="time per page (default: 120)")
    parser.add_argument("--page", action="append", choices=PAGES, help="measure only this page")
    options = parser.parse_args()
    pages, met = options.page or PAGES, []
    print("page          first view   its CPU    broker: opening  broker: open  console's peak")
    # A node of the test kit would add the cost of decoding each response for its events.
    with (
        TemporaryDirectory() as directory,
        RunningBroker(Path(directory), software=Software.MINIKAFKA) as node,
        chromium() as browser,
    ):
        for grow, is_small in ((begin, True), (fill, False)):
            in_other_thread(partial(asyncio.run, grow(node.bootstrap)))
            if not (chosen := [name for name in pages if (name in SMALL) == is_small]):
                continue
            time.sleep(OPENING_S)
            idle = share_of_a_core([node.pid], options.seconds)
            print(f"Without a page the broker takes {idle:.2%} of a core; that is subtracted.")
            met += [measure(browser, node, name, options.seconds, idle) for name in chosen]
        first_s = first_view_s(browser, node)
        print(f"The cluster's page appears after {first_s:.2f} s (median of five).")
        met.append(first_s < FIRST_VIEW_S)
        with console_process(node.bootstrap) as (url, _), window(browser) as page:
            take_each(page, url, "huge", {"cluster": "cluster", "topic": "topic?name=wide"})
    return int(not all(met))


if __name__ == "__main__":
    sys.exit(main())
