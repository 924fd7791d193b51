"""The `minikafka consume` command, which writes records to stdout."""
