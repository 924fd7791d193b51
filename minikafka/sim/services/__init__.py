"""Runs an application's services next to a simulated cluster.

`supervisor` runs each service as a process, `rounds` injects faults while the services have work,
and `sandbox` keeps the application away from the real operating system. The public interface is
`minikafka.testing.simulation`.
"""
