"""The `minikafka scripts` command, which writes launchers under the names of Kafka's scripts."""
