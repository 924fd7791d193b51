"""Measures the time that broker fixtures add to a pytest run, for the test kit and Apache Kafka."""
