"""Drops packets and kills nodes together with their addresses, on the kernel's own TCP.

Run it with `make network-outages`.
"""
