"""Tests that a command beside a test cluster does not fall back to the user's schema registry."""

from argparse import Namespace

import pytest

from minikafka.cli.connecting.schema_registry import registry_connection
from minikafka.cli.exits import UsageError

pytest.importorskip("aiohttp")


def url(given=None, proto=None, **settings):
    return registry_connection(Namespace(schema_registry=given, proto=proto), settings)[0]


def test_only_a_test_cluster_has_no_default_registry(monkeypatch):
    monkeypatch.delenv("MINIKAFKA_SCHEMA_REGISTRY", raising=False)
    assert url() == "http://localhost:8081"
    monkeypatch.setenv("MINIKAFKA_TEST_CLUSTER", "1")
    with pytest.raises(UsageError, match="this test cluster has no schema registry"):
        url()
    assert url(proto="orders.desc")  # That option needs no registry.
    assert url(own := "http://127.0.0.1:1") == url(url=own) == own
