"""The `minikafka bench` command, which runs a short benchmark and performance experiments."""
