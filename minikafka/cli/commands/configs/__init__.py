"""`minikafka configs`: settings of topics, brokers and groups."""
