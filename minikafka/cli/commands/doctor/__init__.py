"""The `minikafka doctor` command, which diagnoses problems in a cluster or node."""
