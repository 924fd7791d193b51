"""The `minikafka quotas` command, which manages quotas for users, client ids and IP addresses."""
