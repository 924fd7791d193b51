"""Kills, pauses and isolates nodes under load, and then checks that every record survived.

`__main__` describes the run. `make test` includes a short version.
"""
