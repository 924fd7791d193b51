"""`python -m bench.cluster` compares three-node clusters of minikafka and Apache Kafka.

It measures startup, replication, failover, and the cost of many partitions.
"""
