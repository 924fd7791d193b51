"""`minikafka produce`: records from stdin."""
