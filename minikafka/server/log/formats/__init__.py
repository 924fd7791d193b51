"""The names and formats of a log's files, which are the same as in Kafka."""
