"""`minikafka console`: a cluster in the browser."""
