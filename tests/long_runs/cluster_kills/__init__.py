"""Kills, pauses and isolates nodes under load, and then checks that every record survived.

Run it with `python -m long_runs.cluster_kills`. `make test` includes a short version.
"""
