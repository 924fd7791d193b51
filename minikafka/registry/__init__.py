"""A schema registry with Confluent's REST API. See docs/reference/schemas.md.

The registry is a Kafka client whose only state is a compacted topic. Each package imports only
those that are listed before it:

* `formats` parses, prints and compares Avro, Protobuf and JSON schemas.
* `core` holds the state, and decides which records a request appends. It does no I/O.
* `store` reads and writes the topic, and replays its records.
* `api` serves HTTP.
"""
