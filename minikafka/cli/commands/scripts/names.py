"""The names of Kafka's scripts, and the Java classes that `kafka-run-class` accepts for them."""

CLASS_OF_SCRIPT = {
    "kafka-acls": "AclCommand",
    "kafka-broker-api-versions": "BrokerApiVersionsCommand",
    "kafka-cluster": "ClusterTool",
    "kafka-configs": "ConfigCommand",
    "kafka-console-consumer": "ConsoleConsumer",
    "kafka-console-producer": "ConsoleProducer",
    "kafka-consumer-groups": "ConsumerGroupCommand",
    "kafka-consumer-perf-test": "ConsumerPerformance",
    "kafka-dump-log": "DumpLogSegments",
    "kafka-get-offsets": "GetOffsetShell",
    "kafka-leader-election": "LeaderElectionCommand",
    "kafka-metadata-quorum": "MetadataQuorumCommand",
    "kafka-producer-perf-test": "ProducerPerformance",
    "kafka-reassign-partitions": "ReassignPartitionsCommand",
    "kafka-server-start": "Kafka",
    "kafka-storage": "StorageTool",
    "kafka-topics": "TopicCommand",
}
"""The class names lack their packages, because Kafka has moved most of these classes."""

SCRIPTS = (*CLASS_OF_SCRIPT, "kafka-run-class", "cub")
