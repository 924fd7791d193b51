"""The series, by source. Names are those of Strimzi's JMX rules and of kafka_exporter.

What grows with the cluster is written by generators, which yield after each small step. The node
runs on in between, so they walk copies of its collections.
"""
