"""Builds the cluster of docs/operating/cluster.md on three machines, and operates it.

The commands of that page, security.md and growing.md run as they are shown, with their output.
"""

import json
import re
from contextlib import AbstractContextManager

import pytest
from harness.guides import Command
from harness.waiting import wait_until

from long_runs.systemd.commits import CHECKOUT
from long_runs.systemd.load import assert_writes_continue, under_load
from long_runs.systemd.machines import Machine, Site, on_all, reboot_all
from long_runs.systemd.recipe import (
    BACKUP,
    CHECK,
    DOCTOR,
    GROWING,
    RECIPE,
    RELEASED_SOFTWARE,
    RESTORE,
    SECURITY,
    SOFTWARE,
    UNIT,
    UNTIL_HEALTHY,
    UPGRADE,
    script,
)

HOSTS = ("kafka1", "kafka2", "kafka3")
REVOKING = "Revoking a lost node's certificates"


def start(*nodes: Machine) -> None:
    on_all(nodes, UNIT)


class Cluster:
    """The nodes of the recipe, and the laptop that has the authority and runs the application."""

    def __init__(self, site: Site, software: str = SOFTWARE) -> None:
        self._site, self._software = site, software
        self.laptop = site.new_machine("laptop", software)
        self.laptop.run(script(RECIPE, "2. Create a certificate authority"))
        self.nodes: dict[int, Machine] = {}

    def issue_certificates(self, *ids: int, subject: str = "/CN=node") -> None:
        issuing = script(RECIPE, "3. Give each node a certificate").replace("/CN=node", subject)
        self.laptop.run(issuing.replace(" ".join(HOSTS), " ".join(f"kafka{n}" for n in ids)))

    def prepare(self, node_id: int) -> Machine:
        """Follow steps 1, 3 and 4 on a new machine."""
        node = self.nodes[node_id] = self._site.new_machine(f"kafka{node_id}", self._software)
        self.issue_certificates(node_id)
        settings = script(RECIPE, "4. Write the settings")
        node.run(settings.replace("id=1 host=kafka1", f"id={node_id} host={node.name}"))
        return node

    def format(self) -> None:
        first, *others = nodes = [self.prepare(node_id) for node_id in (1, 2, 3)]
        first.run(script(RECIPE, "5. Format the disks", 0))
        for node in others:
            first.run(f"scp cluster.env {node.name}:")
        on_all(nodes, script(RECIPE, "5. Format the disks", 1))

    def build(self) -> None:
        self.format()
        start(*self.nodes.values())
        sections = ("6. Start the nodes", "Add a user")
        self.nodes[1].reader.follow(RECIPE, *sections, any_order=("minikafka acls",))
        self.nodes[1].run("scp alice.password laptop:")
        self.laptop.run(script(RECIPE, "Connect an application"))
        denied = ("minikafka topics create wages",)
        self.laptop.reader.follow(RECIPE, "Connect an application", failing=denied)

    def load_trust_store(self, *ids: int) -> None:
        copying, loading = (script(SECURITY, "Changing what the nodes trust", n) for n in (0, 1))
        self.laptop.run(copying.replace(" ".join(HOSTS), " ".join(f"kafka{n}" for n in ids)))
        self.nodes[1].run(loading.replace("1 2 3", " ".join(map(str, ids))))

    def admits(self, key_store: str, node_id: int) -> bool:
        """Return whether a node serves the holder of a key store that is on the laptop."""
        tls = "-X security.protocol=SSL -X ssl.ca.location=ca.pem"
        tls += f" -X ssl.keystore.location={key_store}"
        return "orders" in self.laptop.run(
            f"minikafka topics list -b kafka{node_id}:9094 {tls} 2> admits.log || true"
        )

    def quorum(self) -> tuple[int, list[int]]:
        """Return the ids of the quorum's leader and of its voters."""
        quorum = json.loads(self.nodes[2].run("minikafka cluster quorum --json"))
        return quorum["leaderId"], sorted(each["nodeId"] for each in quorum["voters"])

    def under_load(self) -> AbstractContextManager[Command]:
        return under_load(self.laptop, "alice.properties")


def served_certificates(cluster: Cluster, node: Machine, *ports: int) -> set[str]:
    """Return the serial numbers of the certificates that a node presents on these ports."""
    connect = f"openssl s_client -connect {node.name}:{{}} < /dev/null 2> /dev/null || true"
    return {
        cluster.laptop.run(f"({connect.format(port)}) | openssl x509 -noout -serial")
        for port in ports
    }


def stored_certificate(node: Machine) -> str:
    return node.run("openssl x509 -in /etc/minikafka/node.pem -noout -serial")


@pytest.fixture
def cluster(site: Site) -> Cluster:
    return Cluster(site)


def test_no_acknowledged_record_is_lost_in_the_life_of_the_cluster(cluster: Cluster) -> None:
    cluster.build()
    nodes = cluster.nodes
    configs = nodes[1].run("minikafka configs describe topic orders --all")
    assert re.search(r"(?m)^min\.insync\.replicas +2 ", configs)
    with cluster.under_load() as load:
        killed = nodes[cluster.quorum()[0]]
        killed.run(f"kill -9 {killed.service('MainPID')}")
        assert_writes_continue(load)
        wait_until(lambda: killed.service("NRestarts") == "1", interval_s=0.5)
        killed.run(UNTIL_HEALTHY)

        cluster.issue_certificates(*nodes)
        assert served_certificates(cluster, nodes[1], 9092) != {stored_certificate(nodes[1])}
        nodes[1].run(script(SECURITY, "Renewing certificates"))
        for node in nodes.values():
            assert served_certificates(cluster, node, 9092, 9093, 9094) == {
                stored_certificate(node)
            }
        nodes[1].reader.follow(SECURITY, "Renewing certificates")

        for node in nodes.values():
            node.run(f"systemctl restart minikafka\n{UNTIL_HEALTHY}")

        nodes[3].run("scp /etc/minikafka/node.pem laptop:lost.pem")
        nodes[3].switch_off()
        assert_writes_continue(load)
        assert cluster.admits("lost.pem", 1)
        cluster.laptop.run(script(SECURITY, REVOKING, 0) + script(SECURITY, REVOKING, 1))
        cluster.load_trust_store(1, 2)
        start(cluster.prepare(3))
        nodes[3].run(script(RECIPE, "Replacing a failed node") + DOCTOR)
        assert not any(cluster.admits("lost.pem", node_id) for node_id in nodes)

        # Without the first node, the quorum and every write depend on the new one.
        nodes[1].switch_off()
        assert_writes_continue(load)
        nodes[3].run("minikafka topics create later -r 2")

        # The quorum must form again although no running node knows the users or the ACLs.
        on_all([nodes[2], nodes[3]], "systemctl stop minikafka")
        on_all([nodes[2], nodes[3]], "systemctl start minikafka")


def test_the_latest_release_is_upgraded_backed_up_and_rebooted_under_load(site: Site) -> None:
    """The laptop keeps the release's SDK and commands, on the release's Python."""
    cluster = Cluster(site, RELEASED_SOFTWARE)
    cluster.build()
    nodes, new = list(cluster.nodes.values()), f"/opt/minikafka-{CHECKOUT}"
    with cluster.under_load() as load:
        on_all(nodes, CHECK)
        for node in nodes:
            node.run(BACKUP.replace("/usr/local/", "/opt/minikafka/") + UNTIL_HEALTHY)
            assert node.paste(UPGRADE) == 0
            assert node.command_line().startswith(f"{new}/bin/python3.15 ")
            assert f"minikafka@{CHECKOUT}" in node.run(f"{new}/bin/pip freeze")
            assert_writes_continue(load)

        # The release's environment is intact, so a node can go back to it.
        assert nodes[0].paste(re.sub(r"(?m)^new=.*", "new=/opt/minikafka", UPGRADE)) == 0
        assert nodes[0].command_line().startswith("/opt/minikafka/bin/python")
        assert_writes_continue(load)
        assert nodes[0].paste(UPGRADE) == 0

        nodes[1].run(RESTORE + UNTIL_HEALTHY)
        assert_writes_continue(load)
        reboot_all(nodes)
        for node in nodes:
            node.run(f"{UNTIL_HEALTHY}\n{DOCTOR}")


def test_only_those_with_credentials_get_in(cluster: Cluster) -> None:
    cluster.build()
    node, laptop = cluster.nodes[1], cluster.laptop
    assert node.run(f"ps -o user:9= -p {node.service('MainPID')}") == "minikafka"
    assert node.run("runuser -u minikafka -- env -C / find /etc/minikafka -writable") == ""
    for secret in ("/etc/minikafka/node.pem", "/var/lib/minikafka", "alice.password"):
        node.reader.run(f"runuser -u nobody -- test -r {secret}", status=1)
    assert node.run("ls /etc/minikafka").split() == [
        *("admin.properties", "ca.pem", "node.pem", "server.properties")
    ]

    listing = "minikafka topics list -X default.api.timeout.ms=2000"
    wrong = laptop.reader.run(f"{listing} -F alice.properties -X sasl.password=guess", status=1)
    assert "Authentication failed" in "".join(wrong)
    for port in (9093, 9094):
        without_certificate = "-X security.protocol=SSL -X ssl.ca.location=ca.pem"
        refusal = laptop.reader.run(f"{listing} -b kafka1:{port} {without_certificate}", status=1)
        assert "certificate" in "".join(refusal)
    laptop.reader.run("curl --silent --noproxy '*' http://kafka1:9404/metrics", status=7)

    sections = ("SCRAM users and passwords", "Granting permissions with ACLs", "Quotas")
    node.reader.follow(SECURITY, *sections, any_order=("minikafka acls",))
    password = node.run("cat shipping.password")
    shipping = f"-F alice.properties -X sasl.username=shipping -X sasl.password={password}"
    assert "hello" in laptop.run(f"minikafka consume orders -g shipping -o beginning -e {shipping}")
    laptop.run(f"minikafka topics create shipping.labels {shipping}")
    laptop.reader.run(f"echo no | minikafka produce orders {shipping}", status=1)
    node.reader.follow(SECURITY, "Locking a user out")
    laptop.reader.run(f"{listing} {shipping}", status=1)
    assert "shipping" not in node.run("minikafka acls list")
    node.run("echo secret | minikafka users set admin")
    admin = "-F alice.properties -X sasl.username=admin -X sasl.password=secret"
    laptop.run(f"minikafka cluster health {admin}")
    assert "hello" in laptop.run("kcat -F alice.properties -C -t orders -e")
    assert password not in node.run("journalctl")


def test_the_authority_is_replaced_while_a_revocation_list_is_in_use(cluster: Cluster) -> None:
    cluster.build()
    laptop, nodes = cluster.laptop, cluster.nodes
    nodes[1].run("scp /etc/minikafka/node.pem laptop:before.pem")
    for first in ("mkdir revoked\n", ""):  # The second round renews the list.
        laptop.run(first + script(SECURITY, REVOKING, 1))
        cluster.load_trust_store(*nodes)

    laptop.run("mkdir old && mv ca.* issued old/\nmv revoked old/ && mkdir revoked")
    creating = script(RECIPE, "2. Create a certificate authority")
    laptop.run(creating.replace("/CN=authority", "/CN=authority2") + script(SECURITY, REVOKING, 1))
    laptop.run(script(SECURITY, "Replacing the authority"))
    cluster.load_trust_store(*nodes)
    with cluster.under_load():
        cluster.issue_certificates(*nodes)
        nodes[1].run(script(SECURITY, "Renewing certificates"))
        assert cluster.admits("before.pem", 1)
        laptop.run("mv new.pem ca.pem")
        cluster.load_trust_store(*nodes)
        assert not cluster.admits("before.pem", 1)
        nodes[2].run(f"systemctl restart minikafka\n{UNTIL_HEALTHY}\n{DOCTOR}")


def test_the_cluster_grows_and_shrinks_under_load(cluster: Cluster) -> None:
    cluster.build()
    nodes = cluster.nodes
    with cluster.under_load():
        added = cluster.prepare(4)
        added.run(script(GROWING, "Adding a broker", 0))
        start(added)
        added.run(script(GROWING, "Adding a broker", 1) + DOCTOR)
        cluster.issue_certificates(4)
        added.run(script(SECURITY, "Renewing certificates").replace("1 2 3", "4"))
        assert served_certificates(cluster, added, 9092, 9094) == {stored_certificate(added)}
        added.reader.follow(GROWING, "Decommissioning a broker")
        added.switch_off()

        nodes.pop(3).switch_off()
        start(cluster.prepare(4))
        nodes[4].run(script(GROWING, "Replacing a node under a new name", 0))
        for node in nodes.values():
            node.run(script(GROWING, "Replacing a node under a new name", 1))
        assert cluster.quorum()[1] == [1, 2, 4]
        nodes[4].run(DOCTOR)

        for step in (1, 2):
            nodes[1].run(script(GROWING, "Several nodes on one host", step))
        nodes[1].run("systemctl stop minikafka@12")
        nodes[1].run(script(GROWING, "Several nodes on one host", 3))
        broker = "--unit minikafka@11 --settings /etc/minikafka/broker-11.properties"
        for command in ("backup", "restore --archive /var/backups/minikafka@11.tar.gz"):
            nodes[1].run(f"minikafka-{command} {broker}")
        nodes[1].run(f"test -d /var/lib/minikafka/data-11.before\n{UNTIL_HEALTHY}")
        assert re.search("12 +kafka1 +9294", nodes[1].run("minikafka cluster describe"))


def test_the_doctor_names_super_users_if_the_subjects_are_host_names(cluster: Cluster) -> None:
    cluster.format()
    cluster.issue_certificates(1, 2, 3, subject="/CN=$host")
    for node in cluster.nodes.values():
        node.reader.start(UNIT)
    first = cluster.nodes[1]
    wait_until(lambda: "super.users must list" in first.run(f"{DOCTOR} || true"))
