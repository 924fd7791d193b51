"""Parses, prints and compares Avro schemas, with the results of Java Avro 1.12."""
