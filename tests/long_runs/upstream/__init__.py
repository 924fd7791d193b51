"""Runs Apache Kafka's own integration tests, from its published jars, against minikafka nodes.

Kafka's harnesses still write the settings and format the directories. In `java/`, `Agent` edits
Kafka's servers as they load, so that starting one starts a minikafka process (`Node`, `nodes`).
What a test reads from the inside of a server comes from a `StandIn`, which asks the node's `probe`.
`verdict` compares the `results` with `expected.toml`. See tests/README.md for the usage.
"""
