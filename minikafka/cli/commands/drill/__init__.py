"""The `minikafka drill` command, which puts a service through incidents on a temporary cluster."""
