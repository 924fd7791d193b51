"""Formats a node's directories with the options of `kafka-storage format`.

`minikafka storage format` takes the options from its command line, and a new node takes them from
the environment variable `STORAGE_FORMAT_ARGS`.
"""
