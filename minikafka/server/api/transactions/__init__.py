"""Handlers of the transaction APIs.

They include the requests with which brokers verify transactions and write transaction markers.
"""
