"""Parses, prints and compares Protobuf schemas, which arrive as text or as descriptors."""
