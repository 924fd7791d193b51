"""Provides a schema registry without HTTP and without a cluster."""

import pytest
from harness.schemas.registry_requests import OfflineRegistry


@pytest.fixture
def registry() -> OfflineRegistry:
    return OfflineRegistry()
