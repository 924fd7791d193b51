"""`minikafka acls`: who may do what."""
