"""Applies serializers in the clients. Ready-made ones are in `minikafka_client.serializers`."""
