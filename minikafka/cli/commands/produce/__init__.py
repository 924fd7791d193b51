"""The `minikafka produce` command, which sends records read from stdin."""
