"""Handlers of the APIs with which clients find brokers, partition leaders and coordinators."""
