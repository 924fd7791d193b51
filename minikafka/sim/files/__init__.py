"""Simulation of a cluster whose disks follow Windows' rules for open files and file names.

`clients` makes the brokers delete, compact and move logs while those logs are being read.
`scenario` runs one simulation, and checks that these rules cause no errors in the brokers.
"""
