"""`minikafka groups`: consumer groups and their offsets."""
