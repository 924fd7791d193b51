"""`python -m bench.storage` measures many partitions, and the restart after `kill -9`.

Most scenarios start a new broker on empty storage for every round. A run takes minutes, so the
default is one round per contestant.
"""
