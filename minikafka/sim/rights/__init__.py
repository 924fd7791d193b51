"""Simulation of a cluster whose ACLs change while authenticated users write, read and alter topics.

`clients` sends the requests, `checker` checks each response against the ACLs that applied at the
time, and `scenario` runs one simulation.
"""
