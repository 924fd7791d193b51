"""`minikafka users`: the passwords for SCRAM."""
