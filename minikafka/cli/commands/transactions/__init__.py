"""The `minikafka transactions` command, which inspects open and hanging transactions."""
