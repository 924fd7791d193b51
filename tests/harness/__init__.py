"""Shared test support: broker processes, third-party clients, Kafka's tools and test doubles."""
