"""The in-memory cluster metadata, such as topics, brokers and configs. This package does no I/O.

`image.py` holds the state, `replay.py` applies each record type to it, and `delta.py` tracks what
has changed. `loader.py` replays batches and metadata transactions, `snapshot.py` converts an image
to records, and `features.py` defines the features and their levels.
"""
