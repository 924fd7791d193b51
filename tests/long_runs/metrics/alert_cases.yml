# For `promtool test rules`: each alert fires for cluster a, and stays silent for cluster b.
rule_files:
  - ../../../minikafka/server/metrics/files/alerts.yml
tests:
  - interval: 1m
    input_series:
      - { series: 'up{kafka_cluster="a",instance="n1"}', values: 0x15 }
      - { series: 'up{kafka_cluster="b",instance="n2"}', values: 1x15 }
    alert_rule_test:
      - alertname: KafkaNodeDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, severity: critical }
            exp_annotations: { summary: "n1 is down or does not respond to scrapes. Run `minikafka doctor server.properties` on that node." }
  - interval: 1m
    input_series:
      - { series: 'kafka_server_kafkaserver_brokerstate{kafka_cluster="a",instance="n1"}', values: 2x15 }
      - { series: 'kafka_server_kafkaserver_brokerstate{kafka_cluster="b",instance="n2"}', values: 2x5 3x9 }
    alert_rule_test:
      - alertname: KafkaBrokerNotRunning
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, severity: warning }
            exp_annotations: { summary: "n1 is stuck in startup or shutdown. Run `minikafka doctor server.properties` on that node." }
  - interval: 1m
    input_series:
      - { series: 'kafka_controller_kafkacontroller_activecontrollercount{kafka_cluster="a",instance="n1"}', values: 0x15 }
      - { series: 'kafka_controller_kafkacontroller_activecontrollercount{kafka_cluster="b",instance="n2"}', values: 1x15 }
    alert_rule_test:
      - alertname: KafkaNotOneActiveController
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, severity: critical }
            exp_annotations: { summary: "0 controllers are active instead of one. Check that a majority of the voters is running. Run `minikafka doctor server.properties` on a controller." }
  - interval: 1m
    input_series:
      - { series: 'kafka_topic_partition_leader{kafka_cluster="a",instance="n1",topic="t"}', values: -1x15 }
      - { series: 'kafka_topic_partition_leader{kafka_cluster="b",instance="n2",topic="t"}', values: 0x15 }
    alert_rule_test:
      - alertname: KafkaPartitionsOffline
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, topic: t, severity: critical }
            exp_annotations: { summary: "Partitions of t without a leader: 1. Run `minikafka doctor`." }
  - interval: 1m
    input_series:
      - { series: 'kafka_server_replicamanager_underminisrpartitioncount{kafka_cluster="a",instance="n1"}', values: 2x15 }
      - { series: 'kafka_server_replicamanager_underminisrpartitioncount{kafka_cluster="b",instance="n2"}', values: 0x15 }
    alert_rule_test:
      - alertname: KafkaUnderMinIsr
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, severity: critical }
            exp_annotations: { summary: "Partitions that are below min.insync.replicas and reject writes with acks=all: 2. Run `minikafka doctor`." }
  - interval: 1m
    input_series:
      - { series: 'kafka_server_replicamanager_underreplicatedpartitions{kafka_cluster="a",instance="n1"}', values: 2x15 }
      - { series: 'kafka_server_replicamanager_underreplicatedpartitions{kafka_cluster="b",instance="n2"}', values: 0x11 2 0x2 }
    alert_rule_test:
      - alertname: KafkaUnderReplicated
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, severity: warning }
            exp_annotations: { summary: "Under-replicated partitions: 2. Run `minikafka doctor`." }
  - interval: 1m
    input_series:
      - { series: 'kafka_controller_controllerstats_uncleanleaderelections_total{kafka_cluster="a",instance="n1"}', values: 0x8 1x6 }
      - { series: 'kafka_controller_controllerstats_uncleanleaderelections_total{kafka_cluster="b",instance="n2"}', values: 1x15 }
    alert_rule_test:
      - alertname: KafkaUncleanElection
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, severity: critical }
            exp_annotations: { summary: "A replica that was out of sync, had crashed or had lost its log became a leader. Records may be lost. Run `journalctl -u minikafka` on the active controller to find the partitions." }
  - interval: 1m
    input_series:
      - { series: 'kafka_log_logmanager_offlinelogdirectorycount{kafka_cluster="a",instance="n1"}', values: 1x15 }
      - { series: 'kafka_log_logmanager_offlinelogdirectorycount{kafka_cluster="b",instance="n2"}', values: 0x15 }
    alert_rule_test:
      - alertname: KafkaLogDirectoryOffline
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, severity: critical }
            exp_annotations: { summary: "A log directory of n1 has failed. Run `minikafka doctor server.properties` on that node." }
  - interval: 1m
    input_series:
      - { series: 'minikafka_log_directory_free_bytes{kafka_cluster="a",instance="n1",directory="/d"}', values: 9x15 }
      - { series: 'minikafka_log_directory_free_bytes{kafka_cluster="b",instance="n2",directory="/d"}', values: 11x15 }
      - { series: 'minikafka_log_directory_size_bytes{kafka_cluster="a",instance="n1",directory="/d"}', values: 100x15 }
      - { series: 'minikafka_log_directory_size_bytes{kafka_cluster="b",instance="n2",directory="/d"}', values: 100x15 }
    alert_rule_test:
      - alertname: KafkaDiskAlmostFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, directory: /d, severity: warning }
            exp_annotations: { summary: "/d on n1 is running out of disk space or inodes. Run `minikafka doctor server.properties` on that node." }
  - interval: 1m
    input_series:
      - { series: 'minikafka_log_directory_space_level{kafka_cluster="a",instance="n1",directory="/d"}', values: 2x15 }
      - { series: 'minikafka_log_directory_space_level{kafka_cluster="b",instance="n2",directory="/d"}', values: 1x15 }
    alert_rule_test:
      - alertname: KafkaDiskFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, directory: /d, severity: critical }
            exp_annotations: { summary: "/d on n1 has no space or inodes left for records. Run `minikafka doctor server.properties` on that node." }
      - alertname: KafkaDiskAlmostFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: b, instance: n2, directory: /d, severity: warning }
            exp_annotations: { summary: "/d on n2 is running out of disk space or inodes. Run `minikafka doctor server.properties` on that node." }
  - interval: 1m
    input_series:
      - { series: 'process_open_fds{kafka_cluster="a",instance="n1"}', values: 81x15 }
      - { series: 'process_open_fds{kafka_cluster="b",instance="n2"}', values: 79x15 }
      - { series: 'process_max_fds{kafka_cluster="a",instance="n1"}', values: 100x15 }
      - { series: 'process_max_fds{kafka_cluster="b",instance="n2"}', values: 100x15 }
    alert_rule_test:
      - alertname: KafkaDescriptorsRunningOut
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, severity: warning }
            exp_annotations: { summary: "n1 uses more than 80% of its open file limit. Run `minikafka doctor server.properties` on that node." }
  - interval: 1m
    input_series:
      - { series: 'kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent{kafka_cluster="a",instance="n1"}', values: 0.05x15 }
      - { series: 'kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent{kafka_cluster="b",instance="n2"}', values: 0.5x15 }
    alert_rule_test:
      - alertname: KafkaNodeSaturated
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, severity: warning }
            exp_annotations: { summary: "n1 is CPU-bound: its event loop is idle less than 10% of the time. Run `top` on that node, and check its CPU limit." }
  - interval: 1m
    input_series:
      - { series: 'kafka_consumergroup_lag_sum{kafka_cluster="a",instance="n1",consumergroup="g",topic="t"}', values: 5000x15 }
      - { series: 'kafka_consumergroup_lag_sum{kafka_cluster="b",instance="n2",consumergroup="g",topic="t"}', values: 5000x15 }
      - { series: 'kafka_consumer_lag_millis{kafka_cluster="a",instance="n1",consumergroup="g",topic="t"}', values: 90000x15 }
      - { series: 'kafka_consumer_lag_millis{kafka_cluster="b",instance="n2",consumergroup="g",topic="t"}', values: 1000x15 }
    alert_rule_test:
      - alertname: KafkaGroupBehind
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, consumergroup: g, topic: t, severity: warning }
            exp_annotations: { summary: "Consumer group g lags by 5000 offsets and more than a minute on t. Run `minikafka groups lag`." }
  - interval: 1m
    input_series:
      - { series: 'minikafka_consumergroup_lost_records{kafka_cluster="a",instance="n1",consumergroup="g",topic="t"}', values: 70x15 }
      - { series: 'kafka_consumergroup_current_offset{kafka_cluster="a",instance="n1",consumergroup="g",topic="t",partition="0"}', values: 0x15 }
      - { series: 'kafka_topic_partition_oldest_offset{kafka_cluster="a",instance="n1",topic="t",partition="0"}', values: 70x15 }
      - { series: 'minikafka_consumergroup_lost_records{kafka_cluster="b",instance="n2",consumergroup="g",topic="t"}', values: 1x15 }
    alert_rule_test:
      - alertname: KafkaGroupLostRecords
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, consumergroup: g, topic: t, severity: warning }
            exp_annotations: { summary: "Records of t were deleted before consumer group g read them. Run `minikafka groups lag`, and check the retention of the topic." }
  - interval: 1m
    input_series:
      - { series: 'minikafka_memory_short{kafka_cluster="a",instance="n1"}', values: 1x15 }
      - { series: 'minikafka_memory_short{kafka_cluster="b",instance="n2"}', values: 0x15 }
    alert_rule_test:
      - alertname: KafkaMemoryShort
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, severity: warning }
            exp_annotations: { summary: "n1 is close to its memory limit. Run `minikafka doctor server.properties` on that node." }
  - interval: 1m
    input_series:
      - { series: 'minikafka_log_directory_stalled{kafka_cluster="a",instance="n1",directory="/d"}', values: 1x15 }
      - { series: 'minikafka_log_directory_stalled{kafka_cluster="b",instance="n2",directory="/d"}', values: 0x15 }
    alert_rule_test:
      - alertname: KafkaDiskStalled
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, directory: /d, severity: critical }
            exp_annotations: { summary: "The disk of /d on n1 does not respond. Run `minikafka doctor server.properties` on that node." }
  - interval: 1m
    input_series:
      - { series: 'minikafka_damaged_replicas{kafka_cluster="a",instance="n1",state="no_copy"}', values: 1x15 }
      - { series: 'minikafka_replica_repairs_total{kafka_cluster="a",instance="n3"}', values: 0x5 1x9 }
      - { series: 'minikafka_damaged_replicas{kafka_cluster="b",instance="n2",state="no_copy"}', values: 0x15 }
      - { series: 'minikafka_replica_repairs_total{kafka_cluster="b",instance="n2"}', values: 4x15 }
    alert_rule_test:
      - alertname: KafkaReplicaDamaged
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, severity: warning }
            exp_annotations: { summary: "n1 has a damaged replica, or has repaired one in the last hour. Check its disk. Run `minikafka doctor`." }
          - exp_labels: { kafka_cluster: a, instance: n3, severity: warning }
            exp_annotations: { summary: "n3 has a damaged replica, or has repaired one in the last hour. Check its disk. Run `minikafka doctor`." }
  - interval: 1m
    input_series:
      - { series: 'minikafka_damaged_replicas{kafka_cluster="a",instance="n1",state="no_copy"}', values: 1x15 }
      - { series: 'minikafka_damaged_replicas{kafka_cluster="b",instance="n2",state="copying"}', values: 1x15 }
    alert_rule_test:
      - alertname: KafkaRepairImpossible
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, state: no_copy, severity: critical }
            exp_annotations: { summary: "n1 cannot repair a damaged replica (no_copy). Run `minikafka doctor`." }
  - interval: 1m
    input_series:
      - { series: 'kafka_log_logcleanermanager_uncleanable_partitions_count{kafka_cluster="a",instance="n1"}', values: 2x15 }
      - { series: 'kafka_log_logcleanermanager_uncleanable_partitions_count{kafka_cluster="b",instance="n2"}', values: 0x15 }
    alert_rule_test:
      - alertname: KafkaCompactionFailed
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, severity: warning }
            exp_annotations: { summary: "Logs on n1 that are no longer compacted: 2. Run `minikafka doctor`." }
  - interval: 1m
    input_series:
      - { series: 'minikafka_listener_certificate_renewal_timestamp_seconds{kafka_cluster="a",instance="n1",listener="SSL"}', values: 600x15 }
      - { series: 'minikafka_listener_certificate_renewal_timestamp_seconds{kafka_cluster="b",instance="n2",listener="SSL"}', values: 900x15 }
      - { series: 'minikafka_listener_certificate_expiry_timestamp_seconds{kafka_cluster="b",instance="n2",listener="SSL"}', values: 1200x15 }
    alert_rule_test:
      - alertname: KafkaCertificateExpires
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, listener: SSL, severity: warning }
            exp_annotations: { summary: "The certificate of listener SSL on n1, or its authority, expires soon or has expired. Run `minikafka doctor server.properties` on that node." }
  - interval: 1m
    input_series:
      - { series: 'minikafka_listener_revocation_list_renewal_timestamp_seconds{kafka_cluster="a",instance="n1",listener="SSL",issuer="CN=ca"}', values: 600x15 }
      - { series: 'minikafka_listener_revocation_list_renewal_timestamp_seconds{kafka_cluster="b",instance="n2",listener="SSL",issuer="CN=ca"}', values: 900x15 }
    alert_rule_test:
      - alertname: KafkaRevocationListExpires
        eval_time: 12m
        exp_alerts:
          - exp_labels: { kafka_cluster: a, instance: n1, listener: SSL, issuer: CN=ca, severity: warning }
            exp_annotations: { summary: "The revocation list of CN=ca for listener SSL on n1 is in the last quarter of its validity, or has expired. Run `minikafka doctor server.properties` on that node." }
