"""The `minikafka storage` command, which formats, inspects and repairs a node's directories."""
