"""Serves Confluent's REST API. Only `server` does I/O, and only it needs aiohttp."""
