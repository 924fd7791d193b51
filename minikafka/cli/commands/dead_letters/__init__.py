"""The `minikafka dead-letters` command, which lists dead letters and sends them back."""
