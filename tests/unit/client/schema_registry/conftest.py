"""Provides a fake schema registry and a client that is connected to it."""

from collections.abc import AsyncIterator

import pytest
from harness.schemas.registry_stand_in import StandIn, standing_in

from minikafka_client.schema_registry import SchemaRegistry


@pytest.fixture
async def both() -> AsyncIterator[tuple[StandIn, SchemaRegistry]]:
    async with standing_in(max_lag_ms=0) as made:
        yield made


@pytest.fixture
def server(both: tuple[StandIn, SchemaRegistry]) -> StandIn:
    return both[0]


@pytest.fixture
def registry(both: tuple[StandIn, SchemaRegistry]) -> SchemaRegistry:
    return both[1]
