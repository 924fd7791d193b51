"""The metric and the doctor show the stored configs that are not in effect on a node."""

from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker, free_port
from harness.brokers.metrics import Samples
from harness.security.certificates import Identity
from harness.tools.examinations import codes, examine, examine_at_home, found
from harness.waiting import wait_until

from minikafka_client import Admin, ResourceType

pytestmark = pytest.mark.own_broker

CODE = "configs-unapplied"
IGNORE = "minikafka.ignore.dynamic.network.configs"
SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
STORE = "listener.name.ssl.ssl.keystore.location"


async def test_dropped_suspended_and_failed_configs_are_reported(tmp_path: Path) -> None:
    node, metrics_port = RunningBroker(tmp_path), free_port()
    identity = Identity("CN=node", days=(-1, 300))
    for name in ("old.pem", "new.pem"):
        identity.write_pem(tmp_path / name)
    listeners = f"PLAINTEXT://{node.bootstrap},SSL://127.0.0.1:{free_port()}"
    static = {
        "listeners": f"{listeners},CONTROLLER://127.0.0.1:{node.controller_port}",
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
        "ssl.keystore.location": (tmp_path / "old.pem").as_posix(),
        "minikafka.metrics.port": str(metrics_port),
    }

    def reasons() -> set[str]:
        samples, name = (
            Samples([f"127.0.0.1:{metrics_port}"]),
            "minikafka_dynamic_configs_unapplied",
        )
        every = ("dropped", "suspended", "failed")
        return {each for each in every if samples.values(name, reason=each) != [0]}

    async def alter(threads: str | None) -> None:
        configs = {STORE: (tmp_path / "new.pem").as_posix(), "log.cleaner.threads": threads}
        async with Admin(node.bootstrap) as admin:
            await admin.alter_configs(ResourceType.BROKER, node.node_id, configs)

    node.configure(static | {IGNORE: "true"})
    with node:
        assert found(await examine_at_home(node), CODE).is_note
        await alter("2")
        wait_until(lambda: reasons() == {"suspended"})
        report = await examine_at_home(node)
        assert (codes(report), found(report, CODE).subjects) == ([CODE], (STORE,))
        node.configure(static)  # Only the running node knows that it still ignores the config.
        assert f"started with {IGNORE}" in (await examine_at_home(node)).summary

        node.stop()
        (tmp_path / "new.pem").unlink()
        node.configure(static | {"log.cleaner.dedupe.buffer.size": "2097152"})
        node.start()
        assert reasons() == {"dropped", "failed"}
        for overrides in ([], ["minikafka.metrics.port=-1"]):
            dropped, failed = (await examine_at_home(node, overrides=overrides)).findings
            assert dropped.subjects == ("log.cleaner.threads",)
            assert "new.pem" in failed.problem

        identity.write_pem(tmp_path / "new.pem")
        await alter(None)
        wait_until(lambda: not reasons())
        assert not (await examine_at_home(node)).findings


async def test_weaker_stored_protocol_is_reported_before_the_restart(tmp_path: Path) -> None:
    node, key = RunningBroker(tmp_path), "listener.security.protocol.map"
    outside = f"127.0.0.1:{free_port()}"
    listeners = f"PLAINTEXT://{node.bootstrap},OUT://{outside}"
    protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OUT:"
    static = {
        "listeners": f"{listeners},CONTROLLER://127.0.0.1:{node.controller_port}",
        "advertised.listeners": listeners,
        "sasl.enabled.mechanisms": "SCRAM-SHA-256",
        "listener.name.out.scram-sha-256.sasl.jaas.config": SCRAM_MODULE,
    }
    secured = static | {key: f"{protocols}SASL_PLAINTEXT"}

    async def store(value: str | None) -> None:
        async with Admin(node.bootstrap) as admin:
            await admin.alter_configs(ResourceType.BROKER, node.node_id, {key: value})

    node.configure(static | {key: f"{protocols}PLAINTEXT"})
    with node:
        await store(f"{protocols}PLAINTEXT")
        node.configure(secured)
        finding = found(await examine_at_home(node), CODE)
        assert f"cannot start, because the dynamic config {key} gives OUT" in finding.problem
        assert (finding.is_note, f"{IGNORE}=true" in finding.remedy) == (False, True)
        node.stop()
        node.configure(secured | {IGNORE: "true"})
        node.start()
        await store(None)
        node.stop()
        node.configure(secured)
        node.start()
        assert codes(await examine(outside)) == ["wants-login"]
