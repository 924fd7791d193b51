# Alerts for minikafka. They need the label kafka_cluster, which prometheus.yml adds.
groups:
  - name: minikafka
    rules:
      - alert: KafkaNodeDown
        expr: up{kafka_cluster!=""} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
      - alert: KafkaBrokerNotRunning
        expr: kafka_server_kafkaserver_brokerstate != 3
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is still starting or stopping; its /readyz says why."
      - alert: KafkaNotOneActiveController
        expr: sum by (kafka_cluster) (kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} controllers are active. Is a majority of the voters up?"
      - alert: KafkaPartitionsOffline
        expr: count by (kafka_cluster, topic) (kafka_topic_partition_leader == -1)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.topic }} have no leader."
      - alert: KafkaUnderMinIsr
        expr: sum by (kafka_cluster) (kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions are below min.insync.replicas and refuse acks=all."
      - alert: KafkaUnderReplicated
        expr: sum by (kafka_cluster) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions lack a replica in sync."
      - alert: KafkaUncleanElection
        expr: sum by (kafka_cluster) (increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "A replica that was not in sync became a leader: records may be lost."
      - alert: KafkaLogDirectoryOffline
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: { severity: critical }
        annotations:
          summary: "A log directory of {{ $labels.instance }} has failed."
      - alert: KafkaDiskAlmostFull
        expr: minikafka_log_directory_free_bytes / minikafka_log_directory_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} has less than a tenth free."
      - alert: KafkaDescriptorsRunningOut
        expr: process_open_fds{kafka_cluster!=""} / process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses most of its limit of open files."
      - alert: KafkaNodeSaturated
        expr: kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent < 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses nearly all of its one core."
      - alert: KafkaGroupBehind
        expr: max by (kafka_cluster, consumergroup, topic) (kafka_consumergroup_lag_sum) > 1000
          and max by (kafka_cluster, consumergroup, topic) (kafka_consumer_lag_millis) > 60000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.consumergroup }} is {{ $value }} offsets and over a minute behind in {{ $labels.topic }}."
