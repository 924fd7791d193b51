"""Builds the cluster of docs/operating/cluster.md in network namespaces, and operates it.

The commands of that page, security.md and growing.md run as they are shown, with their output.
"""

import json
import re
import shutil
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from harness.guides import Command, blocks
from harness.hosts.computers import Computer, Site, site
from harness.waiting import wait_until

RECIPE, SECURITY, GROWING = (f"operating/{page}.md" for page in ("cluster", "security", "growing"))
HOSTS = ("kafka1", "kafka2", "kafka3")
UNTIL_HEALTHY = "until minikafka cluster health; do sleep 1; done"
DOCTOR = "minikafka doctor /etc/minikafka/server.properties"
REVOKING = "Revoking a lost node's certificates"
PARTITIONS = range(6)
LOAD = """
import asyncio, itertools, pathlib
from minikafka_client import Producer

async def write(producer, partition):
    for number in itertools.count():
        if pathlib.Path("stop").exists():
            return
        stored = await producer.send("orders", b"%d" % number, partition=partition)
        print(partition, stored.offset, number)
        await asyncio.sleep(0.02)

async def main():
    async with Producer(
        "kafka1:9092,kafka2:9092,kafka3:9092",
        security_protocol="SASL_SSL",
        ssl_cafile="ca.pem",
        sasl_mechanism="SCRAM-SHA-512",
        sasl_username="alice",
        sasl_password=pathlib.Path("alice.password").read_text().strip(),
    ) as producer:
        await asyncio.gather(*(write(producer, partition) for partition in range(6)))

asyncio.run(main())
"""


def script(page: str, heading: str, number: int = 0) -> str:
    return [each.text for each in blocks(page, heading) if each.language == "bash"][number]


def on_all(nodes: Sequence[Computer], commands: str) -> None:
    with ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(lambda node: node.run(commands), nodes))


def start(*nodes: Computer) -> None:
    on_all(nodes, script("operating/README.md", "The systemd unit"))


class Cluster:
    """The nodes of the recipe, and the laptop that has the authority and runs the application."""

    def __init__(self, network: Site) -> None:
        self._network = network
        self.laptop = network.new_computer("laptop")
        self.laptop.run(script(RECIPE, "2. Create a certificate authority"))
        self.nodes: dict[int, Computer] = {}

    def issue_certificates(self, *ids: int, subject: str = "/CN=node") -> None:
        issuing = script(RECIPE, "3. Give each node a certificate").replace("/CN=node", subject)
        self.laptop.run(issuing.replace(" ".join(HOSTS), " ".join(f"kafka{n}" for n in ids)))

    def prepare(self, node_id: int) -> Computer:
        """Follow steps 1, 3 and 4 on a new computer."""
        node = self.nodes[node_id] = self._network.new_computer(f"kafka{node_id}")
        node.install()
        self.issue_certificates(node_id)
        settings = script(RECIPE, "4. Write the settings")
        node.run(settings.replace("id=1 host=kafka1", f"id={node_id} host={node.name}"))
        return node

    def format(self) -> None:
        first, *others = nodes = [self.prepare(node_id) for node_id in (1, 2, 3)]
        first.run(script(RECIPE, "5. Format the disks", 0))
        for node in others:
            shutil.copy(first.path("cluster.env"), node.path("."))
        on_all(nodes, script(RECIPE, "5. Format the disks", 1))

    def build(self) -> None:
        self.format()
        start(*self.nodes.values())
        sections = ("6. Start the nodes", "Add a user")
        self.nodes[1].reader.follow(RECIPE, *sections, any_order=("minikafka acls",))
        shutil.copy(self.nodes[1].path("alice.password"), self.laptop.path("."))
        self.laptop.install()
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

    @contextmanager
    def under_load(self) -> Iterator[Command]:
        """Write to `orders` during the block. Then find each acknowledged record, and no other."""
        self.laptop.path("load.py").write_text(LOAD)
        load = self.laptop.reader.start("python load.py 2> load.log")
        assert_writes_continue(load)
        yield load
        assert_writes_continue(load)
        self.laptop.run("touch stop")
        assert load.wait() == 0, self.laptop.path("load.log").read_text()
        reading = r"minikafka consume orders -e -f '%p %o %s\n' -F alice.properties 2> read.log"
        stored = [line for line in self.laptop.run(reading).splitlines() if "hello" not in line]
        assert sorted(stored) == sorted(load.lines)


def assert_writes_continue(load: Command) -> None:
    def written() -> Counter[str]:
        return Counter(line.partition(" ")[0] for line in load.lines)

    before = written()
    wait_until(lambda: all((written() - before)[str(each)] >= 10 for each in PARTITIONS))


def served_certificates(cluster: Cluster, node: Computer, *ports: int) -> set[str]:
    """Return the serial numbers of the certificates that a node presents on these ports."""
    connect = f"openssl s_client -connect {node.name}:{{}} < /dev/null 2> /dev/null || true"
    return {
        cluster.laptop.run(f"({connect.format(port)}) | openssl x509 -noout -serial")
        for port in ports
    }


def stored_certificate(node: Computer) -> str:
    return node.run("openssl x509 -in /etc/minikafka/node.pem -noout -serial")


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with site("laptop", *HOSTS, "kafka4") as network:
        yield Cluster(network)


def test_no_acknowledged_record_is_lost_in_the_life_of_the_cluster(cluster: Cluster) -> None:
    cluster.build()
    nodes = cluster.nodes
    configs = nodes[1].run("minikafka configs describe topic orders --all")
    assert re.search(r"(?m)^min\.insync\.replicas +2 ", configs)
    with cluster.under_load() as load:
        killed = nodes[cluster.quorum()[0]]
        killed.run("kill -9 $(cat /etc/systemd/system/minikafka.pid)")
        assert_writes_continue(load)
        killed.run(f"systemctl start minikafka\n{UNTIL_HEALTHY}")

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

        shutil.copy(nodes[3].path("/etc/minikafka/node.pem"), cluster.laptop.path("lost.pem"))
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


def test_only_those_with_credentials_get_in(cluster: Cluster) -> None:
    cluster.build()
    node, laptop = cluster.nodes[1], cluster.laptop
    assert node.run("ps -o user:9= -p $(cat /etc/systemd/system/minikafka.pid)") == "minikafka"
    assert node.run("runuser -u minikafka -- find /etc/minikafka -writable") == ""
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
    password = node.path("shipping.password").read_text().strip()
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
    if shutil.which("kcat"):
        assert "hello" in laptop.run("kcat -F alice.properties -C -t orders -e")
    assert password not in node.path("/etc/systemd/system/minikafka.journal").read_text()


def test_the_authority_is_replaced_while_a_revocation_list_is_in_use(cluster: Cluster) -> None:
    cluster.build()
    laptop, nodes = cluster.laptop, cluster.nodes
    shutil.copy(nodes[1].path("/etc/minikafka/node.pem"), laptop.path("before.pem"))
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
        assert re.search("12 +kafka1 +9294", nodes[1].run("minikafka cluster describe"))


def test_the_doctor_names_super_users_if_the_subjects_are_host_names(cluster: Cluster) -> None:
    cluster.format()
    cluster.issue_certificates(1, 2, 3, subject="/CN=$host")
    for node in cluster.nodes.values():
        node.reader.start(script("operating/README.md", "The systemd unit"))
    first = cluster.nodes[1]
    wait_until(lambda: "super.users must list" in first.run(f"{DOCTOR} || true"))
