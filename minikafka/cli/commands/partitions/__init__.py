"""The `minikafka partitions` command, which reassigns replicas and elects leaders."""
