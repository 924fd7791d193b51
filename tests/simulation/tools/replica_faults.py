"""Fails the replicas of simulated brokers, as a lasting bug or lack of memory would."""

from harness.injection import InjectedError, inject

from minikafka.server.log.directories.directory import LogDirectory
from minikafka.sim.cluster.watcher import replicas_of


def fail_replica(patch, node, key):
    """Fail a replica, and each attempt to open its log until the returned injection is ended."""

    def fail():
        replicas = replicas_of(node.broker)
        if replicas is not None and replicas.log_manager.directory_of(*key) is not None:
            replicas._fail_replica(key, InjectedError())

    node.machine.loop.call_soon(fail, context=node.machine.process.context.copy())
    return inject(patch, LogDirectory, "open_log_in_steps", on=node, when=lambda _, *of: of == key)
