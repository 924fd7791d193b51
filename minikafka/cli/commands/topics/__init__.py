"""`minikafka topics`: topics and their offsets."""
