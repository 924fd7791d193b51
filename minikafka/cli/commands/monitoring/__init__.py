"""`minikafka monitoring`: the files for Prometheus and Grafana."""
