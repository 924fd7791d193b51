"""`minikafka partitions`: where their replicas are, and which of them lead."""
