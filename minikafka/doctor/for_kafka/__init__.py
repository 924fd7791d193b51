"""Finds what would be lost or would fail if Apache Kafka 4.4 ran on a node's files."""
