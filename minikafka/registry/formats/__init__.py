"""Parses, prints and compares Avro, Protobuf and JSON schemas, independently of HTTP and storage.

`parsing.parse_schema` is the entry point, and `schema` defines its result and its errors.
"""
