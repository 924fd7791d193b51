"""Runs a minikafka node as a process.

`broker` defines the startup and shutdown order, and `server` implements the broker role.
`lifecycle` handles registration and heartbeats, and `log_directories` manages the logs. `main` and
`command` implement `minikafka-broker`. `configuration` loads the settings, and `dynamic_config`
applies changes at run time. `weak_settings` logs those that are less safe than the defaults.
`formatting` validates and formats the node's directories.
"""
