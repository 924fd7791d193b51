"""Simulation of transactions (KIP-98, KIP-890) and consumer groups (KIP-848) on a cluster.

`scenario` runs one simulation. `processor` has an application that consumes, transforms and
produces records. It uses small clients that speak the protocol directly (`client`, `producer`,
`consumer`), because it must misbehave in ways that the SDK prevents. The `*_checker` modules
compare the clients' actions with the committed logs.
"""
