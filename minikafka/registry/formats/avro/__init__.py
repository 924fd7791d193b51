"""Parses, prints and compares Avro schemas, giving the same results as Avro 1.12 for Java."""
