"""The SDK beside confluent-kafka and aiokafka on one broker, in one run.

    python -m bench.sdk               # starts Apache Kafka, or minikafka without Java
    python -m bench.sdk HOST:PORT --only produce --rounds 9

The load is what services send: keyed JSON of varying size with a header, on 12 partitions. All
clients do the same work. They produce with acks=all, idempotence, murmur2 and 5 ms of linger; they
consume with CRCs checked, and read each record's key, value and headers.

CPU time is that of this process with all its threads, so the client's alone. The clients take turns
in every round, a ratio is taken within a round, and the median counts. The output is a table, and a
JSON file with every round.
"""
