"""Follows docs/operating/migrating.md on the manual's node and on its secured cluster."""

import re
import shutil
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
from harness.documents import shell_blocks
from harness.guides import blocks
from harness.hosts.machines import (
    UNIT,
    UNTIL_HEALTHY,
    Machine,
    assert_orders,
    machines,
    run_concurrently,
    verify_unit,
    write_orders,
)
from harness.project_files import ROOT
from harness.third_party import apache
from harness.waiting import wait_until

PAGE, RECIPE, SECURITY = (f"operating/{each}.md" for each in ("migrating", "cluster", "security"))
(SWITCH,) = shell_blocks(PAGE, "Switch a node to Apache Kafka")
(SWITCH_BACK,) = shell_blocks(PAGE, "Switch back")
CHECK = "minikafka doctor /etc/minikafka/server.properties --for-kafka"
AS_ADMIN = """unset MINIKAFKA_BOOTSTRAP_SERVER
export MINIKAFKA_COMMAND_CONFIG=/etc/minikafka/admin.properties
"""


def install_kafka(machine: Machine) -> None:
    apache.install()
    kafka = apache.command("kafka.Kafka", [], apache.TOOL_FLAGS)
    machine.add_program("/opt/kafka/bin/kafka-server-start.sh", kafka)


def runs_kafka(machine: Machine) -> bool:
    return "java" in Path("/proc", machine.unit.with_suffix(".pid").read_text(), "comm").read_text()


def refusal(machine: Machine, script: str) -> str:
    """Return the output of a script that fails, and leaves the unit as it was."""
    done = machine.attempt(["bash", "-c", machine.localized(script)])
    assert done.returncode == 1, done.stdout
    assert not machine.unit.with_suffix(".service.d").exists()
    return done.stdout


@pytest.fixture
async def node() -> AsyncIterator[Machine]:
    with machines(1, as_ourselves=True) as (machine,):  # Only this user can read the jars.
        machine.set_up()
        install_kafka(machine)
        await write_orders(machine, b"ours")
        yield machine


async def test_a_node_becomes_apache_kafka_and_comes_back(node: Machine) -> None:
    node.run(SWITCH)
    verify_unit(node.unit)
    assert runs_kafka(node)
    await write_orders(node, b"theirs")
    node.run(f"minikafka doctor /etc/minikafka/server.properties\n{CHECK}")
    node.run(SWITCH_BACK)
    await write_orders(node, b"again")
    await assert_orders(node, b"ours", b"theirs", b"again")


async def test_a_node_that_cannot_start_is_switched_without_the_checks(node: Machine) -> None:
    (copying,) = re.findall("`(cp -a .*?)`", (ROOT / "docs" / PAGE).read_text())
    copy = f"/var/lib/minikafka/data/orders-0.{'a' * 32}-future"
    node.run(f"systemctl stop minikafka\ncp -a /var/lib/minikafka/data/orders-0 {copy}")
    refusal(node, SWITCH)
    assert copy in refusal(node, f"{copying} && {CHECK}")
    opening, _, _, *remaining = SWITCH.splitlines()
    node.run("\n".join([f"mv {copy} .", opening, *remaining]))
    assert runs_kafka(node)
    await assert_orders(node, b"ours")


class SecuredCluster:
    """The cluster of cluster.md, with addresses for names. Its first machine has the authority."""

    def __init__(self, nodes: list[Machine]) -> None:
        self.nodes, self.first = nodes, nodes[0]
        for machine in nodes:
            machine.borrow_software()
            install_kafka(machine)
        self.follow(RECIPE, "2. Create a certificate authority")
        self.follow(RECIPE, "3. Give each node a certificate")
        ids, formatting = self.scripts(RECIPE, "5. Format the disks")
        self.first.run(ids)
        for machine in nodes[1:]:
            shutil.copy(self.first.root / "cluster.env", machine.root)
        (settings,) = self.scripts(RECIPE, "4. Write the settings")
        settings = settings.replace("://:", "://$host:").replace("=127.0.0.1", "=$host")
        run_concurrently(nodes, settings + formatting + UNIT)
        self.run(UNTIL_HEALTHY)

    def scripts(self, page: str, heading: str) -> Iterator[str]:
        for block in blocks(page, heading):
            text = block.text.replace("\\\n", "").replace("DNS:", "IP:")
            if block.language == "console":
                text = "".join(re.findall(r"(?m)^\$ (.*\n)", text))
            text = re.sub(r"scp (.*) root@\$host:", r"cp \1 ../${host: -1}/.", text)
            text = re.sub(r"(--set \S+=)/", rf"\1{self.first.root.parent}/$id/", text)
            yield re.sub(r"kafka(?=\d)", "10.0.0.", text)

    def run(self, script: str) -> str:
        return self.first.run(AS_ADMIN + script)

    def follow(self, page: str, *headings: str) -> None:
        self.run("".join(text for each in headings for text in self.scripts(page, each)))

    def replace_authority(self, subject: str) -> None:
        self.run("rm -rf old && mkdir old && mv ca.* issued old/")
        (creating,) = self.scripts(RECIPE, "2. Create a certificate authority")
        _, listing = self.scripts(SECURITY, "Revoking a lost node's certificates")
        self.run(creating.replace("/CN=authority", subject))
        self.run(f"mv revoked old/ && mkdir revoked\n{listing}")
        self.follow(SECURITY, "Replacing the authority", "Changing what the nodes trust")
        self.restart_kafka()
        self.follow(RECIPE, "3. Give each node a certificate")
        self.follow(SECURITY, "Renewing certificates")
        self.restart_kafka()
        self.run("mv new.pem ca.pem")
        self.follow(SECURITY, "Changing what the nodes trust")

    def restart_kafka(self) -> None:
        for machine in filter(runs_kafka, self.nodes):
            machine.run(f"{AS_ADMIN}systemctl restart minikafka\n{UNTIL_HEALTHY}")

    def admits(self, key_store: str) -> bool:
        options = f"-X ssl.keystore.location={key_store} -X default.api.timeout.ms=5000"
        at = "-F /etc/minikafka/admin.properties -b 10.0.0.1:9094"
        return "orders" in self.run(f"minikafka topics list {at} {options} || true")


def test_the_secured_cluster_moves_to_apache_kafka_with_its_guards() -> None:
    with machines(3, as_ourselves=True) as nodes:
        cluster, first = SecuredCluster(nodes), nodes[0]
        cluster.follow(RECIPE, "Add a user")
        cluster.run(next(cluster.scripts(RECIPE, "Connect an application")))
        cluster.run("echo ours | minikafka produce orders -F alice.properties")
        run_concurrently(nodes, AS_ADMIN + CHECK)

        setting_aside, listing = cluster.scripts(SECURITY, "Revoking a lost node's certificates")
        cluster.run(f"cp ../3/etc/minikafka/node.pem lost.pem\n{setting_aside}")
        cluster.follow(RECIPE, "3. Give each node a certificate")
        cluster.follow(SECURITY, "Renewing certificates")
        assert cluster.admits("lost.pem")
        cluster.run(listing)
        cluster.follow(SECURITY, "Changing what the nodes trust")
        assert "would admit revoked certificates" in refusal(first, AS_ADMIN + SWITCH)
        assert not runs_kafka(first)

        cluster.replace_authority("/CN=authority2")
        for machine in nodes:
            machine.run(AS_ADMIN + SWITCH)
            assert runs_kafka(machine)
        assert not cluster.admits("lost.pem")
        denied = cluster.run("! minikafka topics create wages -F alice.properties")
        assert "TOPIC_AUTHORIZATION_FAILED" in denied

        cluster.run("cp /etc/minikafka/node.pem before.pem")
        assert cluster.admits("before.pem")
        cluster.replace_authority("/CN=authority3")
        wait_until(lambda: not cluster.admits("before.pem"))
        sections = ("SCRAM users and passwords", "Granting permissions with ACLs", "Quotas")
        cluster.follow(SECURITY, *sections, "Locking a user out")
        cluster.run("echo theirs | minikafka produce orders -F alice.properties")

        for machine in nodes:  # This is also the restart that ends the recipe.
            machine.run(AS_ADMIN + SWITCH_BACK)
        assert cluster.run("minikafka consume orders -e | sort").split() == ["ours", "theirs"]
