"""Flips random bits in a log directory, and checks that damage is never served unnoticed.

    make flips ARGS='--flips 100000'

`directories` builds log directories with known contents. `trial` flips one bit, opens the directory
and reads everything. Bits are flipped in segments, indexes, producer snapshots and checkpoints.
"""
