"""Compares a partition's log with a model after a crash at every single file operation.

    make crashes ARGS='--scenarios 200'

`scenarios` generates sequences of steps from a seed. `world` runs one on a simulated disk until the
crash, reopens the log and compares it with the model. A case is one scenario with one crash, which
is either a process kill or a power loss with lost, torn and reordered writes.
"""
