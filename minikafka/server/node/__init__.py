"""A node as a process.

`broker` has the order of start and stop, `server` the part of a node that is a broker, `lifecycle`
its registration and heartbeats, `log_directories` its logs. `main` and `command` are
`minikafka-broker`, `configuration` collects its settings, and `dynamic_config` applies changes
while it runs.
"""
