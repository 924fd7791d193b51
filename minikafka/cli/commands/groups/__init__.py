"""`minikafka groups`: groups of every kind, and their offsets."""
