"""Diagnoses problems in a cluster or a node and suggests fixes (docs/design/tools.md#the-doctor).

The `observing` package collects data without changing anything, and stores it in the types of
`observations`. The `judging` package turns that data into `findings` without performing I/O. The
`examination` module runs both steps, and `trial_start` reads a stopped node's files as it would.

The doctor does not produce, consume or join a group. That would be the most reliable test, but it
needs permissions, leaves data behind, and creates `__consumer_offsets` with settings that may be
the wrong ones.
"""

from minikafka.doctor.examination import examine_addresses, examine_cluster
from minikafka.doctor.findings import Finding, Report

__all__ = ["Finding", "Report", "examine_addresses", "examine_cluster"]
