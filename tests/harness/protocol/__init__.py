"""Sends and answers raw Kafka requests, without a client library."""
