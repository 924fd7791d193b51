"""Tests how the coordinator finds the topics that the members of a classic group read."""

import pytest

from minikafka.server.coordinators.group.classic.subscriptions import subscribed_topics

FIELDS_OF_VERSION_0 = b"\0\0\0\1\0\6orders\0\0\0\0"


@pytest.mark.parametrize("declared", [-1, 0, 1, 3, 99])
def test_only_the_fields_of_version_0_are_required(declared: int) -> None:
    metadata = declared.to_bytes(2, signed=True) + FIELDS_OF_VERSION_0
    assert subscribed_topics([metadata]) == {"orders"}
    for size in range(len(metadata)):
        assert subscribed_topics([metadata[:size]]) is None
