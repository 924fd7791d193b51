"""Simulation of a cluster of complete brokers with clients and faults, checked against Kafka's
guarantees.

`parameters` draws the parameters of a run from its seed, `topologies` defines the nodes, `schedule`
plans the faults, and `scenario` runs the workload. The checkers send no requests. Instead,
`watcher` inspects a node's state after every callback, and `metadata_checker` and
`partition_checker` compare that state with the bytes on the simulated disks.
"""
