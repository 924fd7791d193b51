"""The `minikafka drill` command, which puts a consumer through incidents on a temporary cluster."""
