"""`python -m bench.coordinators` measures transactions, groups, committed offsets and queues."""
