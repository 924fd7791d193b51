"""Membership in a consumer group, with the classic protocol or the protocol of KIP-848.

This package decides which partitions a member owns. `minikafka_client.consumer` handles the
positions, commits and hooks of those partitions.
"""
