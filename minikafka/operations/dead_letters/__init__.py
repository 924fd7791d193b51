"""Lists the dead letters in a topic, and sends selected ones back to their original topics.

    Selection ──> open_scan ──> Scan.letters() ──> plan_resend ──> Resender.resend

A `Scan` determines its offset ranges when it is opened, and can be read several times. Resending
reads the scan twice, first to count the dead letters and then to send them, so they need not be
kept in memory. If a resent record fails again, its new dead letter lies beyond the scan's ranges
and is not resent in a loop. For a dead letter that a broker wrote, both passes also read the
original record from the original topic.
"""

from minikafka.operations.dead_letters.formats import DeadLetter, Origin, parse_dead_letter
from minikafka.operations.dead_letters.resending import Resender, ResendPlan, plan_resend
from minikafka.operations.dead_letters.scanning import Scan, open_scan
from minikafka.operations.dead_letters.selection import OffsetRange, Selection

__all__ = [
    "DeadLetter",
    "OffsetRange",
    "Origin",
    "ResendPlan",
    "Resender",
    "Scan",
    "Selection",
    "open_scan",
    "parse_dead_letter",
    "plan_resend",
]
