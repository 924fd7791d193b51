"""Tests random sources, and that generated ids are valid arguments for Kafka's tools."""

from base64 import urlsafe_b64encode
from random import Random

from minikafka.runtime.entropy import random_source, random_uuid


def test_ids_are_version_4_reproducible_and_never_start_with_a_dash() -> None:
    random = Random(7)
    ids = [random_uuid(random) for _ in range(2000)]
    assert len(set(ids)) == 2000
    for value in ids:
        assert value.version == 4
        assert not urlsafe_b64encode(value.bytes).startswith(b"-")
    again = Random(7)
    assert [random_uuid(again) for _ in range(2000)] == ids


def test_each_random_source_has_a_different_seed() -> None:
    assert random_source().getrandbits(128) != random_source().getrandbits(128)
