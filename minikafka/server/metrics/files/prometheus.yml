# Scrapes one minikafka cluster: prometheus --config.file=prometheus.yml
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: minikafka
    static_configs:
      # List every node, including controllers. Each reports only its own partitions and groups.
      - targets: ["127.0.0.1:9404"]
        labels:
          # The alerts and the dashboard use this label to distinguish clusters.
          kafka_cluster: minikafka
    # These rules are only needed for Strimzi's dashboards, which expect Kubernetes pod labels.
    relabel_configs:
      - { target_label: namespace, replacement: default }
      - { target_label: container, replacement: kafka }
      - { target_label: strimzi_io_cluster, source_labels: [kafka_cluster] }
      - { target_label: strimzi_io_name, source_labels: [kafka_cluster], replacement: $1-kafka }
      - { target_label: kubernetes_pod_name, source_labels: [kafka_cluster, __address__], separator: "-" }
