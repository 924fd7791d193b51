"""Kafka's scripts, such as `kafka-topics`, with Kafka's options, output and exit statuses.

Each script is a module with a function `run(words)`. It translates options into calls of the SDK
and of `operations`, and prints the result in the format of Kafka's tool. See docs/scripts.md and
ADR 58.
"""
