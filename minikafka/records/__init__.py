"""Encoding, decoding and validation of Kafka record batches (message format v2).

`batch` reads and writes the 61-byte batch header without decoding the body. The leader sets the
offsets in place and stores the rest of the batch as the producer sent it. `validation` checks the
batches that clients produce. `record` decodes individual records and `builder` encodes them.
`compression` implements the codecs, and `control` implements Kafka's internal control records.
"""
