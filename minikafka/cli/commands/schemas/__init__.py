"""The `minikafka schemas` command, which manages the schemas of a schema registry."""
