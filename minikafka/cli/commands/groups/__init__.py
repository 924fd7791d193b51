"""The `minikafka groups` command, which manages groups of every type and their offsets."""
