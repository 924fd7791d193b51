"""Simulation of transactions (KIP-98, KIP-890) and consumer groups (KIP-848) on a cluster.

`scenario` runs a seed. The instances in `processor` consume, transform and produce through small
clients that use the protocol directly (`client`, `producer`, `consumer`), because they must
misbehave in ways that the SDK prevents. The `*_checker` modules compare the clients' actions with
the committed logs.
"""
