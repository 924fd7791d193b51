"""The schemas of the records that Kafka stores in its internal topics and files."""
