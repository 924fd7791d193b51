"""`minikafka cluster`: brokers, features, quorum and log directories."""
