"""`minikafka consume`: records to stdout."""
