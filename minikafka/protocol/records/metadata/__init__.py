"""The schemas of the records in the metadata log, `__cluster_metadata`."""
