"""Starts a registered broker's replication tasks."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.replication.follower.fetcher_context import FetcherContext

if TYPE_CHECKING:
    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.node.lifecycle import BrokerLifecycleManager


def start_replication(services: BrokerServices, lifecycle: BrokerLifecycleManager) -> None:
    """Start the ISR manager, the log directory mover and the fetchers in the services' scope."""
    replicas = services.replicas
    replicas.isr_manager.start(
        services.controller, lambda: lifecycle.broker_epoch, services.scope, services.random
    )
    replicas.alter_log_dirs.start(services.scope)
    replicas.fetcher_manager.start(
        FetcherContext(
            settings=services.settings,
            image=services.image,
            channel_builder=services.security.to_brokers,
            log_manager=replicas.log_manager,
            storage_failed=replicas.storage_failed,
            purgatory=services.purgatory,
            quota=replicas.fetcher_manager.quota,
            wall_clock=services.wall_clock,
            broker_epoch=lambda: lifecycle.broker_epoch,
            scope=services.scope,
            random=services.random,
        )
    )
