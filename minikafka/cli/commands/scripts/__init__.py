"""The `minikafka scripts` command, which writes launcher scripts that are named like Kafka's, such
as `kafka-topics.sh`.
"""
