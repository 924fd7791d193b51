"""Tests resets of a group whose consumers may commit without being members."""

import pytest
from harness.tools.console import ConsoleClient, Refused

from minikafka.testing import connect
from minikafka_client import Consumer, TopicPartition

FIRST = TopicPartition("t", 0)


def test_the_command_warns_about_a_group_that_never_had_a_member_and_still_resets(tools):
    for line in ("--to-latest", "--to-latest --execute"):
        assert "assign()" in tools.run(f"groups reset-offsets b --topic t {line}").err
    assert tools.admin.list_group_offsets("b")[FIRST] == 3


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_the_command_is_silent_about_new_groups_queues_and_former_members(tools, protocol):
    options = {"group": "c", "group_protocol": protocol}
    with connect(Consumer, tools.cluster.bootstrap, "t", **options) as member:
        next(iter(member))
    for group in ("new", "q", "c"):
        assert tools.run(f"groups reset-offsets {group} --topic t --to-latest --execute").err == ""


def test_the_command_is_silent_while_a_script_prepares_a_new_group(tools):
    for partitions in ("t:0", "t:1", "t"):
        line = f"groups reset-offsets new --topic {partitions} --to-earliest --execute"
        assert tools.run(line).err == ""


def test_the_console_refuses_a_preview_that_a_commit_has_outdated(tools):
    with tools.console() as running:
        console = ConsoleClient(running.url)
        plan = console.post("group/plan", id="b", to="earliest")
        assert "never had a member" in plan["warning"]
        tools.admin.alter_group_offsets("b", {FIRST: 2})
        with tools.changing(""), pytest.raises(Refused, match="offsets in t-0 have changed"):
            console.post("group/reset", id="b", **plan)
