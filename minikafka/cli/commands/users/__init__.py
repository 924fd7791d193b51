"""The `minikafka users` command, which manages SASL/SCRAM credentials."""
