"""Drops packets and kills nodes together with their addresses, on the kernel's own TCP.

`__main__` describes the run.
"""
