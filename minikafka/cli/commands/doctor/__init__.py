"""`minikafka doctor`."""
