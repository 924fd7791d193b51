"""The `minikafka bench` command, which runs performance experiments."""
