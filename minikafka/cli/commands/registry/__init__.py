"""The `minikafka registry` command, which serves a schema registry for a cluster."""
