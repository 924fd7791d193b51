"""The exported metrics, grouped by source. Names follow Strimzi's JMX rules and kafka_exporter.

Metrics whose number grows with the cluster are written by generators that yield after each small
step. The node keeps running between steps, so the generators iterate over copies of its
collections.
"""
