"""Compares the SDK with confluent-kafka, aiokafka and kafka-python on one broker.

    python -m bench.sdk               # starts Apache Kafka, or minikafka if Java is missing
    python -m bench.sdk HOST:PORT --only produce --rounds 9

The records are keyed JSON of varying size with one header, on 12 partitions. All clients do the
same work. They produce with acks=all, idempotence, murmur2 partitioning and a linger of 5 ms. They
consume with CRC checks, and read each record's key, value and headers.

CPU time covers all threads of this process, and does not include the broker. All clients run in
every round. Ratios are computed within a round, and their median is reported. The output is a table
and a JSON file with all rounds.
"""
