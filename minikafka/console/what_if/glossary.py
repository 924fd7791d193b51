"""The glossary of Kafka terms that the console shows during its step-by-step failure
demonstrations.

Each term is explained before its first use, and each definition uses only earlier terms.
"""

import re
from typing import Final, NamedTuple


class Term(NamedTuple):
    """A glossary entry.

    A text mentions the term if it contains the term's name, the plural of the name, or a match of
    the regular expression `pattern`. A mention is ignored if the text directly after it matches the
    regular expression `unless_before`.
    """

    name: str
    meaning: str
    pattern: str = ""
    unless_before: str = "(?!)"

    def is_in(self, text: str) -> bool:
        forms = "|".join(filter(None, (f"{re.escape(self.name)}s?", self.pattern)))
        return re.search(rf"\b({forms})\b(?!{self.unless_before})", text, re.IGNORECASE) is not None


TERMS: Final = (
    Term("Record", "one message, such as an order."),
    Term("Broker", "a server that stores records. Several brokers form a cluster.", "cluster"),
    Term("Producer", "a program that sends records."),
    Term("Consumer", "a program that reads records."),
    Term("Topic", "a named stream of records."),
    Term("Log", "a list of records that grows only at its end."),
    Term(
        "Partition", "one log of a topic. A topic can have several partitions to spread the load."
    ),
    Term("Offset", "a record's position in its partition, counted from 0."),
    Term("Key", "an optional part of a record that says what it is about, such as a customer."),
    Term("Segment", "one of the files in which a broker stores a log."),
    Term("Retention", "how long, or up to which size, a topic keeps its records."),
    Term("Compaction", "removing a record once a newer record has the same key.", "compacted"),
    Term("Tombstone", "a record with a key and no value, which marks the key as deleted."),
    Term("Replica", "one broker's copy of a partition."),
    Term(
        "Rack",
        "a set of brokers that can fail together, for example because they share a power supply. "
        "In a cloud, it is an availability zone.",
    ),
    Term("Leader", "the one replica of a partition that accepts new records.", "leads?|led"),
    Term("Follower", "a replica that copies records from the leader.", "follows"),
    Term(
        "Controller", "the server that chooses the leaders. Here, one of the brokers has this role."
    ),
    Term("Log end", "the offset that a log's next record will get."),
    Term(
        "Fetch",
        "to request records from a broker. Brokers never push records.",
        "fetche[sd]|fetching",
    ),
    Term("ISR", "the in-sync replicas: the leader and the followers that keep up.", "in sync"),
    Term(
        "Committed",
        "stored by every replica in the ISR, so that the record survives the loss of the leader.",
        "commits?",
        unless_before=r" (\w+ )?offset",
    ),
    Term(
        "High watermark",
        "the offset before which all records are committed. Consumers can only read up to this "
        "offset.",
    ),
    Term(
        "Acknowledge",
        "to confirm to the producer that the leader has written a record.",
        r"acknowledge\w+",
    ),
    Term(
        "acks=all", "the producer asks for an acknowledgement only after the record is committed."
    ),
    Term(
        "acks=1", "the producer asks for an acknowledgement as soon as the leader has the record."
    ),
    Term(
        "min.insync.replicas",
        "the minimum number of replicas that must be in the ISR for records to be committed.",
    ),
    Term(
        "Batch",
        "records for one partition that travel together, and are stored or refused together.",
        "batches",
    ),
    Term("In flight", "sent to the leader, but not answered yet."),
    Term("Application", "your own code, which passes records to a producer."),
    Term(
        "Retry",
        "a producer sends a batch again by itself, after a temporary error or when no "
        "acknowledgement comes.",
        "retrie[sd]",
    ),
    Term(
        "Idempotence",
        "a producer's setting that makes it number its records, so that the leader can check them.",
    ),
    Term(
        "Producer id", "a number that the cluster gives a producer with idempotence when it starts."
    ),
    Term(
        "Sequence number",
        "a record's position among those that one producer sends to one partition, counted from 0.",
    ),
    Term("Leader epoch", "a number that increases each time a partition gets a new leader."),
    Term(
        "Fenced",
        "marked as unavailable by the controller. A fenced broker leads no partitions.",
        "fences",
    ),
    Term(
        "Preferred leader",
        "the first replica of a partition. When preferred leaders lead, the load is spread evenly.",
    ),
    Term("Truncate", "to remove records from the end of a log.", "truncate[sd]"),
    Term("Unclean election", "making a replica the leader although it is not in the ISR."),
    Term("Metadata", "the cluster's internal log, which describes the topics, leaders and ISRs."),
    Term("Voter", "a server that stores the metadata and can be elected as the controller."),
    Term("Quorum", "the set of all voters. More than half of them must agree on each change."),
    Term("Quorum epoch", "a number that increases each time the voters hold an election."),
    Term(
        "Group",
        "a set of consumers that share a topic. Each partition is read by one member.",
        "members?",
    ),
    Term(
        "Committed offset",
        "a group's bookmark in a partition: the offset of the next record to process.",
        r"commit(s|ted)? (\w+ )?offsets?",
    ),
    Term("Lag", "how far a group is behind: the log end minus the committed offset."),
    Term("Rebalance", "a redistribution of the partitions among the members of a group."),
    Term("Assignor", "the algorithm that distributes the partitions in a rebalance."),
    Term("Coordinator", "the broker that keeps track of a group's members."),
)


def new_terms(text: str, known: set[Term]) -> list[Term]:
    """Return the glossary terms that occur in `text` and are not yet in `known`, and add them to
    `known`.

    The result also includes any unknown terms that occur in the definitions of those terms.
    """
    found: list[Term] = []
    for term in reversed(TERMS):
        if term not in known and term.is_in(text):
            found.insert(0, term)
            text += f" {term.meaning}"
    known.update(found)
    return found
