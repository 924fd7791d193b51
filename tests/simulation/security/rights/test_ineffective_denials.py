"""A DENY that would not take effect is refused, and the doctor reports one that is stored."""

import asyncio
import re

import pytest
from harness.project_files import ROOT
from simulation.replication.test_documented_losses import EMULATE, restart_with
from simulation.sdk_world import simulated
from simulation.tools.test_moving_replicas import run

from minikafka.doctor import examine_cluster
from minikafka.doctor.for_kafka.risks import findings_of
from minikafka.doctor.for_kafka.security import security_risks
from minikafka.protocol.principal import KafkaPrincipal
from minikafka.server.broker_services.audit_log import AuditLog
from minikafka.server.security.authorizer.caller import Caller
from minikafka.server.security.authorizer.permissions import Permission
from minikafka.server.security.authorizer.standard_authorizer import StandardAuthorizer
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka_client import Admin, BrokerError, ErrorCode

SETTINGS = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS"}
PAGE = (ROOT / "docs/reference/security.md").read_text(encoding="utf-8")
CORRECTIONS = re.findall(r"(?m)^\| [^|]+ \| `(--[^`]+)` \| `(--[^`]+)`", PAGE)


def denial(options):
    """Complete the options of the manual's table to a DENY of Bob's writes to `shop-orders`."""
    rest = {"--topic": "shop-orders", "--deny-principal": "User:bob", "--operation": "write"}
    missing = [f"{key} {value}" for key, value in rest.items() if key not in options]
    return " ".join([options.replace("'", ""), *missing])


def bob_may_write(world):
    settings, image = BrokerSettings.parse(SETTINGS), world.nodes[0].broker.quorum.image
    acls = StandardAuthorizer(settings, image, is_loaded=lambda: True, audit=AuditLog(lambda: 0))
    bob = Caller(KafkaPrincipal("User", "bob"), "127.0.0.1", acls)
    return bob.may(Permission.WRITE_TOPIC, "shop-orders")


async def findings(world):
    async with Admin(world.bootstrap) as admin:
        report = await examine_cluster(admin)
    assert not report.unseen
    return report.findings


def test_the_manual_has_a_correction_for_each_mistake():
    assert len(CORRECTIONS) == 4


@pytest.mark.parametrize(("mistaken", "corrected"), CORRECTIONS)
@simulated(1)
async def test_a_refused_denial_takes_effect_once_it_is_corrected(world, mistaken, corrected):
    await restart_with(world, SETTINGS)
    await run(world, "acls add --allow-principal User:* --topic *")
    with pytest.raises(BrokerError, match="would not take effect") as refusal:
        await run(world, f"acls add {denial(mistaken)}")
    assert refusal.value.code is ErrorCode.INVALID_REQUEST
    await run(world, f"acls add {denial(corrected)}")
    assert not bob_may_write(world)
    assert not await findings(world)


@pytest.mark.parametrize(("mistaken", "corrected"), CORRECTIONS)
@simulated(1)
async def test_a_stored_denial_is_reported_until_it_is_replaced(world, mistaken, corrected):
    await restart_with(world, SETTINGS | EMULATE)
    await run(world, "acls add --allow-principal User:* --topic *")
    await run(world, f"acls add {denial(mistaken)}")
    await restart_with(world, SETTINGS | dict.fromkeys(EMULATE, "false"))
    await run(world, f"acls add {denial(mistaken)}")  # A script that repeats its ACLs still works.
    assert bob_may_write(world)
    (finding,) = await findings(world)
    assert finding.code == "ineffective-deny"
    assert denial(mistaken).split()[1] in finding.problem

    await run(world, f"acls add {denial(corrected)}")
    await run(world, f"acls remove {denial(mistaken)} --yes")
    await asyncio.sleep(1)
    assert not bob_may_write(world)
    assert not await findings(world)


@simulated(1)
async def test_a_refusal_says_that_the_allow_beside_it_was_created(world):
    await restart_with(world, SETTINGS)
    with pytest.raises(BrokerError, match="Any ALLOW in the same request is created"):
        await run(world, f"acls add --allow-principal User:* {denial('--deny-host localhost')}")
    await asyncio.sleep(1)
    assert bob_may_write(world)


@pytest.mark.parametrize("host", ["::ffff:127.0.0.1", "127.0.0.001", "::1", "fe80::1%eth0"])
@simulated(1)
async def test_a_host_that_kafka_would_ignore_is_reported_until_it_is_respelled(world, host):
    def for_kafka():
        image = world.nodes[0].broker.quorum.image
        settings = BrokerSettings.parse(SETTINGS)
        return list(findings_of(set(security_risks(settings, image, 0))))

    await restart_with(world, SETTINGS)
    for each in ("*", "192.0.2.0/24", "192.0.2.1", "fe80:0:0:0:0:0:0:2%eth0", host):
        await run(world, f"acls add {denial(f'--deny-host {each}')}")
    (finding,) = for_kafka()
    assert finding.code == "kafka-acl-host"
    ((old, new),) = re.findall(r"(\S+) \(write (\S+)\)", finding.problem)
    await run(world, f"acls add {denial(f'--deny-host {new}')}")
    await run(world, f"acls remove {denial(f'--deny-host {old}')} --yes")
    assert not for_kafka()
