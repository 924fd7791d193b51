"""`python -m bench.storage` measures the cost of many partitions and of a restart after `kill -9`.

Most scenarios start a new broker on empty storage for every round. A run takes minutes, so the
default is one round for each Kafka implementation.
"""
