"""Deterministic simulation of brokers, clients and faults in one interpreter.

The simulation runs the production code, but replaces the event loop (`loop`: time, callback order
and connections), the disk (`disk`: the data that survives a kill or a power loss), the wall clock
and the random source. One seed determines all of them, so the same seed repeats the same run.
`docs/internals/simulation.md` describes the model.
"""
