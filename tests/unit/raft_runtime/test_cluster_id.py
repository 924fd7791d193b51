"""Tests how a node with empty directories discovers or derives its cluster id."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from harness.brokers.broker import free_port
from harness.quorum.controller_node import node_settings
from harness.quorum.listening_controller import ControllerStage

from minikafka.server.node.formatting.cluster_id import derived_cluster_id, find_cluster_id
from minikafka.server.security.channel_builder import ChannelBuilder
from minikafka.server.settings.keys.quorum import parse_voters


@pytest.fixture
async def stage(make_node: Any) -> AsyncIterator[ControllerStage]:
    stage = await ControllerStage(await make_node()).start()
    yield stage
    await stage.stop()


def test_nodes_with_the_same_voters_derive_the_same_cluster() -> None:
    one, two = parse_voters("1@a:9093,2@b:9093"), parse_voters("2@b:9093,1@a:9093")
    assert derived_cluster_id(one) == derived_cluster_id(two)
    assert len(derived_cluster_id(one)) == 22
    assert derived_cluster_id(one) != derived_cluster_id(parse_voters("1@a:9093,2@b:9094"))


def test_derived_id_is_the_same_in_every_version_even_with_a_leading_dash() -> None:
    assert derived_cluster_id(parse_voters("1@a:9031,2@b:9031")) == "-K62frdyWP-aHkGauCAG3w"


async def test_cluster_id_is_fetched_from_a_running_controller(
    stage: ControllerStage, tmp_path: Path
) -> None:
    voters = f"2@127.0.0.1:9093,3@127.0.0.1:{free_port()},1@127.0.0.1:{stage.port}"
    settings = node_settings(tmp_path, node_id="2", controller_quorum_voters=voters)
    assert await find_cluster_id(settings, ChannelBuilder()) == stage.node.storage.cluster_id


async def test_cluster_id_is_derived_from_the_voters_if_no_controller_responds(
    tmp_path: Path,
) -> None:
    voters = f"2@127.0.0.1:9093,3@127.0.0.1:{free_port()}"
    settings = node_settings(tmp_path, node_id="2", controller_quorum_voters=voters)
    assert await find_cluster_id(settings, ChannelBuilder()) == derived_cluster_id(
        parse_voters(voters)
    )


async def test_non_voter_waits_for_a_controller(stage: ControllerStage, tmp_path: Path) -> None:
    servers = f"127.0.0.1:{free_port()}"
    for quorum in (
        {"controller_quorum_bootstrap_servers": servers},
        {"controller_quorum_voters": f"1@{servers}"},
    ):
        settings = node_settings(
            tmp_path,
            node_id="2",
            process_roles="broker",
            listeners="PLAINTEXT://localhost:9092",
            **quorum,
        )
        asked = asyncio.ensure_future(find_cluster_id(settings, ChannelBuilder()))
        done, _ = await asyncio.wait([asked], timeout=0.1)
        assert not done
        asked.cancel()
    answering = f"{servers},127.0.0.1:{stage.port}"
    settings = node_settings(tmp_path, node_id="2", controller_quorum_bootstrap_servers=answering)
    assert await find_cluster_id(settings, ChannelBuilder()) == stage.node.storage.cluster_id
