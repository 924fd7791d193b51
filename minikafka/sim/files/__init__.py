"""Simulation of a cluster whose disks follow Windows' rules for open files and for names.

`clients` keeps the brokers deleting, compacting and moving logs while those logs are being read,
and `scenario` runs one simulation and checks that no broker was hindered by the rules.
"""
