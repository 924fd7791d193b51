"""A program that generates one round of a load with confluent-kafka or aiokafka."""
