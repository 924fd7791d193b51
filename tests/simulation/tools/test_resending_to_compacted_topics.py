"""`dead-letters resend` does not replace newer values in a compacted topic unless it is named."""

import re

import pytest
from simulation.groups.test_documented_queue_losses import ACLS
from simulation.sdk_world import intercept, simulated
from simulation.tools.test_moving_replicas import run

from minikafka.cli.commands.dead_letters import arguments, command
from minikafka.cli.exits import IncompleteError
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.describe_configs import DescribeConfigsResponse
from minikafka_client import Producer

ALLOW = "acls add --allow-principal User:ANONYMOUS --topic t --operation"


async def fill(world, policy):
    await run(world, f"topics create t -p 1 -c cleanup.policy={policy}")
    async with Producer(world.bootstrap) as producer:
        await producer.send("t", b"new", key=b"k")
        origin = {
            "dead-letter.topic": b"t",
            "dead-letter.partition": b"0",
            "dead-letter.offset": b"0",
        }
        await producer.send("dead", b"old", key=b"k", headers=origin)


async def resend(world, line="--all"):
    words = ["resend", "dead", *line.split(), "--yes", "-b", world.bootstrap]
    options = arguments.parser().parse_args(words)
    await command._run(options, command._selection(options))


@pytest.mark.parametrize("policy", ["compact", "delete,compact"])
@simulated(1)
async def test_a_compacted_origin_is_refused_until_it_is_named(world, policy, capsys):
    await fill(world, policy)
    with pytest.raises(IncompleteError, match="t is compacted") as refusal:
        await resend(world)
    assert await world.stored() == [b"new"]
    await resend(world, re.search(r"\((--origin .*)\)", str(refusal.value))[1])
    assert await world.stored() == [b"new", b"old"]
    assert "Warning: t is compacted" in capsys.readouterr().err


@simulated(1)
async def test_a_failed_lookup_is_not_taken_for_an_uncompacted_topic(world, monkeypatch):
    async def fail(response):
        response.results[0].error_code = ErrorCode.UNKNOWN_SERVER_ERROR

    await fill(world, "delete")
    intercept(monkeypatch, DescribeConfigsResponse, fail)
    with pytest.raises(IncompleteError, match="t may be compacted"):
        await resend(world)
    await resend(world)
    assert await world.stored() == [b"new", b"old"]


@simulated(1, ACLS)
async def test_without_the_permission_to_read_configs_the_topic_must_be_named(world):
    await fill(world, "delete")
    await run(world, f"{ALLOW} Read --operation Write")
    with pytest.raises(IncompleteError, match=r"t may be compacted.*DESCRIBE_CONFIGS") as refusal:
        await resend(world)
    assert await world.stored() == [b"new"]
    await resend(world, re.search(r"\((--origin .*)\)", str(refusal.value))[1])
    await run(world, f"{ALLOW} DescribeConfigs")
    await resend(world)
    assert await world.stored() == [b"new", b"old", b"old"]
