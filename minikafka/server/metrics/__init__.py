"""What a node tells those who watch it: `/metrics`, `/livez` and `/readyz` (ADR 45).

`status` is where the node notes how far its start or stop has come; all else is loaded only when
`minikafka.metrics.port` is set. `endpoint` answers requests. `scrape` has the modules of `series`
write one `exposition`, from the node's state as it is then: nothing is kept up to date for it but
a few counters. `files` has what is shipped for Prometheus and Grafana.
"""
