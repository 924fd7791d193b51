"""The cluster's metadata: topics, partitions, brokers, configs, features, … No I/O.

`image.py` has the state, `replay.py` what each record changes in it, `delta.py` what a number of
records have changed. `loader.py` replays batches and metadata transactions, `snapshot.py` writes an
image as records, `features.py` has the features and their levels.
"""
