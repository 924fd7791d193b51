"""Handlers of the transaction APIs, including verification and markers between brokers."""
