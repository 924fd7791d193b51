"""`minikafka cluster`: health, brokers, features, quorum and log directories."""
