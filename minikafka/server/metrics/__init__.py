"""The node's monitoring endpoints: `/metrics`, `/livez` and `/readyz`.

`status` tracks the node's startup and shutdown phase. The other modules are imported only if
`minikafka.metrics.port` is set. `endpoint` serves the HTTP requests, and `in_sync` decides the
response to `/readyz/in-sync`. `scrape` calls the modules in `series`, which write the node's
current state to an `exposition`. Apart from a few counters, all values are computed at scrape time.
`files` contains the bundled Prometheus and Grafana configuration.

See docs/design/tools.md#metrics.
"""
