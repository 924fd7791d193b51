"""Lists the dead letters in a topic, and sends chosen ones back to their original topics.

    Selection ──> open_scan ──> Scan.letters() ──> plan_resend ──> Resender.resend

A scan fixes its offset ranges when it is opened and can be read several times. A resend reads it
once to count and once to send, so memory does not grow with the topic. A record that fails again
during the resend lies beyond those ranges, so it is not resent in a loop. For a broker's dead
letter, both passes also read the original record.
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
