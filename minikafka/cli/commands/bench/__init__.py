"""`minikafka bench`: the experiments."""
