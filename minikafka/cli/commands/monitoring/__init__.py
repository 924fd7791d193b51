"""The `minikafka monitoring` command, which writes configuration for Prometheus and Grafana."""
