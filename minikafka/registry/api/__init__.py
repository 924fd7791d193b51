"""Serves the REST API of Confluent's Schema Registry.

In this package, only the `server` module does I/O and depends on aiohttp.
"""
