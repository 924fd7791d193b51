"""Runs groups of real clients on three nodes, through rebalances and failovers at the same time.

`__main__` describes the run. Each of the `groups` copies one input topic, with the settings of
the manual's table. `faults` disturbs the members and the nodes, `run` writes the input and reads
the outputs, and `audit` compares them.
"""
