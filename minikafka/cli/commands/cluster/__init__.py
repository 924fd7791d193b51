"""The `minikafka cluster` command, which shows a cluster's state and changes its membership."""
