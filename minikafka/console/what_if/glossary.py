"""The glossary of the guided scenes.

Each term is explained before its first use, and each definition uses only earlier terms.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple


class Term(NamedTuple):
    """A glossary entry. `pattern` matches forms of the term other than its name and its plural."""

    name: str
    meaning: str
    pattern: str = ""

    def is_in(self, text: str) -> bool:
        """Return whether the text contains this term in any of its forms."""
        forms = "|".join(filter(None, (f"{re.escape(self.name)}s?", self.pattern)))
        return re.search(rf"\b({forms})\b", text, re.IGNORECASE) is not None


TERMS: Final = (
    Term("Record", "one message, such as an order."),
    Term("Broker", "a server that stores records. Several of them are a cluster.", "cluster"),
    Term("Producer", "a program that sends records."),
    Term("Consumer", "a program that reads records."),
    Term("Topic", "a named stream of records."),
    Term("Log", "a list of records that grows only at its end."),
    Term("Partition", "one log of a topic. A topic may have several, to spread the work."),
    Term("Offset", "a record's number in its partition, counted from 0."),
    Term("Replica", "one broker's copy of a partition."),
    Term("Leader", "the one replica that takes new records.", "leads?|led"),
    Term("Follower", "any other replica. It copies from the leader.", "follows"),
    Term("Controller", "the server that decides who leads. Here it is one of the brokers."),
    Term("Log end", "the offset that a replica's next record will get."),
    Term("Fetch", "to ask a broker for records. Nothing is ever pushed.", "fetche[sd]|fetching"),
    Term("ISR", "the in-sync replicas: the leader and the followers that keep up.", "in sync"),
    Term("Committed", "held by every replica in the ISR, so it outlives the leader.", "commits?"),
    Term("High watermark", "the offset before which all is committed. Consumers read up to it."),
    Term("Acknowledge", "the leader tells the producer that it is written.", r"acknowledge\w+"),
    Term("acks=all", "the producer wants to be acknowledged only when the record is committed."),
    Term("acks=1", "the producer wants to be acknowledged as soon as the leader has the record."),
    Term("min.insync.replicas", "with fewer replicas in the ISR than this, nothing is committed."),
    Term("Leader epoch", "a number that grows with each new leader of a partition."),
    Term("Fenced", "given up by the controller: such a broker leads nothing.", "fences"),
    Term("Preferred leader", "a partition's first replica. Leading there spreads the work evenly."),
    Term("Truncate", "to cut records off the end of a log.", "truncate[sd]"),
    Term("Unclean election", "making a replica the leader although it is not in the ISR."),
    Term("Metadata", "the cluster's own log: of topics, leaders and ISRs."),
    Term("Voter", "a server that copies the metadata and may be elected controller."),
    Term("Quorum", "the voters together. More than half of them must agree on each change."),
    Term(
        "Group", "consumers that share a topic: each partition is read by one member.", "members?"
    ),
    Term("Rebalance", "sharing out a group's partitions anew."),
    Term("Assignor", "the rule by which partitions are shared out in a rebalance."),
    Term("Coordinator", "the broker that keeps track of a group's members."),
)


def new_terms(text: str, known: set[Term]) -> list[Term]:
    """Return the terms that `text` needs and that are not in `known`, and add them to `known`.

    The result includes the terms that their definitions use.
    """
    found: list[Term] = []
    for term in reversed(TERMS):
        if term not in known and term.is_in(text):
            found.insert(0, term)
            text += f" {term.meaning}"
    known.update(found)
    return found
