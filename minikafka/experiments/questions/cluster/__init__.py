"""Experiments about brokers, replication and the controller quorum."""
