"""Finds out what is wrong with a cluster or a node, and says what to change (ADR 44).

`observing` asks and reads, and changes nothing; what it sees are the values of `observations`.
`judging` turns those into `findings`, without I/O. `examination` puts the two in order.
"""

from minikafka.doctor.examination import examine_addresses, examine_cluster
from minikafka.doctor.findings import Finding, Report

__all__ = ["Finding", "Report", "examine_addresses", "examine_cluster"]
