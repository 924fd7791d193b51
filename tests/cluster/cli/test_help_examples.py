"""Runs the examples in the help of the common commands, as a newcomer would paste them."""

import json
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.tools.commands import Commands
from harness.tools.help_examples import examples_in, help_of

SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "offsets.topic.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
}


def test_the_common_examples_work(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("alice.password").write_text("secret\n")
    with RunningBroker(tmp_path, SETTINGS, node_id=1) as broker:
        cli = Commands(broker.bootstrap)

        def run(command: str, typed: bytes = b"") -> list[str]:
            examples = examples_in(help_of(command))
            return [cli.run(*words, stdin=stdin or typed).out for words, stdin in examples]

        run("topics create")
        assert run("topics list")[0].split() == ["orders", "prices"]
        assert len(json.loads(run("topics describe")[1])[0]["partitions"]) == 6
        run("produce")
        assert sorted(run("consume")[0].splitlines()) == ["2 books", "hello"]
        assert "billing" in run("groups list")[0]
        assert json.loads(run("groups lag")[1])["totalLag"] == 0
        run("groups reset-offsets")
        assert json.loads(run("groups lag")[1])["totalLag"] == 2
        for command in (
            "groups describe",
            "groups export-offsets",
            "topics offsets",
            "topics sizes",
            "topics alter",
            "configs alter",
            "configs describe",
            "cluster health",
            "cluster quorum",
            "cluster log-dirs",
            "partitions elect",
            "quotas alter",
            "acls add",
        ):
            run(command)
        assert "User:bob" in run("acls list")[1]
        run("acls remove")
        run("users set", typed=b"secret\n")
        assert "alice" in run("users list")[0]
        cli.run("topics", "create", "tmp-1")
        cli.run("consume", "tmp-1", "-e", "--group", "test-1")
        run("groups delete")
        run("topics delete")
        assert run("topics list")[0].split() == ["prices"]
