"""The registry's state and rules, without I/O.

A command reads the state and returns a `Decision`. The state changes only when the records of that
decision are read back from the topic and replayed (ADR 2).
"""
