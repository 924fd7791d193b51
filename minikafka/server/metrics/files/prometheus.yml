# Scrapes one minikafka cluster: prometheus --config.file=prometheus.yml
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: minikafka
    static_configs:
      # Every node, controllers too: each tells only of what it leads and coordinates.
      - targets: ["127.0.0.1:9404"]
        labels:
          # The alerts and the dashboard tell clusters apart by this label.
          kafka_cluster: minikafka
    # Only for Strimzi's dashboards, which expect the labels of a pod.
    relabel_configs:
      - { target_label: namespace, replacement: default }
      - { target_label: container, replacement: kafka }
      - { target_label: strimzi_io_cluster, source_labels: [kafka_cluster] }
      - { target_label: strimzi_io_name, source_labels: [kafka_cluster], replacement: $1-kafka }
      - { target_label: kubernetes_pod_name, source_labels: [kafka_cluster, __address__], separator: "-" }
