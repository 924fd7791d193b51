"""Searches and filters records, for the console and `minikafka consume`. It needs no extra."""
