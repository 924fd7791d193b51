"""Causes the losses of guarantees.md that need Java's client, and follows each remedy."""

import json

from harness.promises import shows
from harness.third_party.java import tool

from minikafka.testing import Cluster

SETTINGS = """
acks=all
batch.size=1
linger.ms=0
retries=1000
request.timeout.ms=8000
delivery.timeout.ms=8000
"""


@shows("A new partition refuses", "and check each `send`.")
def test_only_the_result_of_a_send_reports_that_the_first_batch_was_refused(tmp_path):
    """The tool prints each result. The latency keeps several batches in flight together."""
    (settings := tmp_path / "producer.properties").write_text(SETTINGS)
    with Cluster(topics=["t"]) as kafka:
        kafka.faults.error("Produce", "NOT_LEADER_OR_FOLLOWER", count=1)
        with kafka.faults.slow(latency="200ms", peers="clients"):
            options = "--topic", "t", "--max-messages", "20", "--command-config", str(settings)
            said = tool(
                "kafka-verifiable-producer", "--bootstrap-server", kafka.bootstrap, *options
            )
        stored = {int(each.value) for each in kafka.records("t")}
    events = map(json.loads, said.splitlines())
    failed = {int(each["value"]) for each in events if each["name"] == "producer_send_error"}
    assert (0 in failed, 19 in stored) == (True, True)
    assert failed == set(range(20)) - stored
