"""The `minikafka console` command, which serves a live web view of a cluster."""
