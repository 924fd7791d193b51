"""The `minikafka configs` command, which manages the configs of topics, brokers and groups."""
