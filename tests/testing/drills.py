"""Drills `drilled_service.py`, and lists a bug of it for each incident."""

import sys
from contextlib import contextmanager
from functools import partial
from pathlib import Path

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
