"""Sends the requests with which brokers verify transactions and write transaction markers."""
