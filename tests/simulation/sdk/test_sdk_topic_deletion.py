"""`delete_topic` waits for the deleted topic to disappear, but not for a new one of its name."""

import pytest
from harness.sdk.consumer_scenario import World, scenario
from simulation.sdk_world import intercept

from minikafka.protocol.messages.delete_topics import DeletableTopicResult, DeleteTopicsResponse
from minikafka.protocol.types import ZERO_UUID
from minikafka_client import Timeout


@scenario()
async def test_deletion_ends_although_the_topic_is_created_again_at_once(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def create_again(_: DeleteTopicsResponse) -> None:
        await world.create()

    await world.create()
    old = await world.admin.describe_topic(world.name)
    intercept(monkeypatch, DeleteTopicsResponse, create_again)
    await world.admin.delete_topic(world.name, timeout_ms=5_000)
    assert (await world.admin.describe_topic(world.name)).topic_id != old.topic_id


@pytest.mark.parametrize("has_id", [True, False])
@scenario()
async def test_deletion_waits_while_a_broker_lists_the_old_topic(
    world: World, monkeypatch: pytest.MonkeyPatch, has_id: bool
) -> None:
    async def pretend_to_delete(request, response_class, read, deadline):
        result = DeletableTopicResult(topic_id=old.topic_id if has_id else ZERO_UUID)
        return read(DeleteTopicsResponse(responses=[result]))

    await world.create()
    old = await world.admin.describe_topic(world.name)
    monkeypatch.setattr(type(world.admin), "_ask", staticmethod(pretend_to_delete))
    with pytest.raises(Timeout):
        await world.admin.delete_topic(world.name, timeout_ms=2_000)
