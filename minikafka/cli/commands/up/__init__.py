"""The `minikafka up` command, which runs a cluster on the local machine."""
