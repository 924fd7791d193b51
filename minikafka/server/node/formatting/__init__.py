"""Validates and formats a node's directories.

`directories` does this at every startup, and `cluster_id` asks the controllers which id to use.
`creation` stops a node that would create a cluster although that is forbidden.
`lost_metadata` and `lost_identity` stop one that has lost its metadata log or `meta.properties`.

The other modules implement the options of `kafka-storage format`. `minikafka storage format` takes
them from its command line, and a new node from the environment variable `STORAGE_FORMAT_ARGS`.
"""
