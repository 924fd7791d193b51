"""The wire protocol of Kafka 4.4: schemas, codecs, API tables, error codes and framing.

This package performs no I/O. Both the broker and the SDK use it.
"""
