"""The `minikafka dump-log` command, which prints log files in the format of kafka-dump-log.

The `segments` module reads log segments and metadata snapshots, and `indexes` reads the other files
of a partition. `decoders` decodes the records of Kafka's internal topics. `entries` defines the
output lines, each of which has a text form and a JSON form.
"""
