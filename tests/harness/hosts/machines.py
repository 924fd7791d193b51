"""Runs the commands of the pages in docs/operating on fake machines.

Each machine is a directory and a loopback address, and its node has no authentication. It needs no
root and no boot, which suits the many procedures that do not depend on systemd itself.
`make systemd` runs the installation and the secured cluster on real systemd.
"""

import os
import pwd
import re
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from harness.brokers.broker import PROJECT, free_port
from harness.guides import blocks
from harness.hosts import systemctl
from minikafka_client import Admin, Producer, TopicPartition

FOLDERS = (
    "etc/systemd/system",
    "var/backups",
    "var/lib",
    "usr/local/bin",
    "mnt/larger",
    "opt",
    "run",
)
_PATHS = re.compile(r"(?<![\w.])/(?=(?:etc|var|opt|mnt|run|usr/local)/)")
_USER = re.compile(r"(?:(?<=User=)|(?<=-o )|(?<=chown -R )|root:)minikafka")
SERVERS = "10.0.0.1:9092,10.0.0.2:9092,10.0.0.3:9092"
UNTIL_HEALTHY = "until minikafka cluster health; do sleep 1; done"
SOFTWARE, SETTINGS, FORMAT, UNIT = (each.text for each in blocks("operating/README.md", "Install"))


class Machine:
    """Runs the page's commands below its own root directory. 10.0.0.N becomes 127.0.0.1N."""

    def __init__(self, root: Path, number: int, ports: dict[str, int], user: str) -> None:
        self.root, self.number, self.user = root, number, user
        self._ports = ports
        self.bootstrap = self.localized(f"10.0.0.{number}:9092")
        self.unit = root / "etc/systemd/system/minikafka.service"
        self.properties = root / "etc/minikafka/server.properties"
        for folder in FOLDERS:
            (root / folder).mkdir(parents=True)
        self.add_program("/usr/local/bin/useradd", ["true"])
        self.add_program("/usr/local/bin/hostname", ["echo", f"host{number}"])
        stand_in = [sys.executable, "-P", systemctl.__file__, str(self.unit)]
        self.add_program("/usr/local/bin/systemctl", stand_in)
        without_options = 'while [ "${1#--}" != "$1" ]; do shift; done; exec "$@"'
        self.add_program("/usr/local/bin/systemd-run", ["sh", "-c", without_options, "sh"])

    def add_program(self, path: str, words: list[str]) -> None:
        file = Path(self.localized(path))
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n')
        file.chmod(0o755)

    def localized(self, script: str) -> str:
        script = script.replace("id=1 host=10.0.0.1", f"id={self.number} host=10.0.0.{self.number}")
        script = re.sub(r"(?m)^id=1$", f"id={self.number}", script)
        script = re.sub(r"\b9(?:09[2-5]|404)\b", lambda port: str(self._ports[port[0]]), script)
        script = _USER.sub(self.user, script.replace("10.0.0.", "127.0.0.1"))
        return _PATHS.sub(f"{self.root}/", script)

    def run(self, script: str) -> str:
        """Run a shell script, assert that every command succeeds, and return the output."""
        done = self.attempt(["bash", "-e", "-c", self.localized(script)])
        assert done.returncode == 0, f"{script}\n{done.stdout}"
        return done.stdout

    def attempt(self, words: list[str], typed: str = "") -> subprocess.CompletedProcess[str]:
        """Run a program with `typed` as its input, whether it succeeds or not."""
        return subprocess.run(
            words,
            cwd=self.root,
            env=self.environment(),
            input=typed,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=300,
            check=False,
        )

    def environment(self) -> dict[str, str]:
        environment = {k: v for k, v in os.environ.items() if not re.match("KAFKA_|PYTHON", k)}
        if (self.root / "borrowed").exists():
            environment["PYTHONPATH"] = f"{PROJECT}:{PROJECT / 'clients'}"
        environment["PATH"] = f"{self.root}/usr/local/bin:{environment['PATH']}"
        environment["MINIKAFKA_BOOTSTRAP_SERVER"] = self.localized("10.0.0.1:9092")
        environment["no_proxy"] = f"{environment.get('no_proxy', '')},127.0.0.11"
        return environment

    def borrow_software(self) -> None:
        """Use this checkout instead of running the page's slow `pip install` block."""
        (self.root / "borrowed").touch()
        self.run("\n".join(re.findall(r"(?m)^install .*", SOFTWARE)))
        self.add_environment("opt/minikafka")
        self.run("ln -sf /opt/minikafka/bin/minikafka* /usr/local/bin/")

    def add_environment(self, folder: str) -> None:
        """Put commands that run this checkout into a folder below the root, as pip would."""
        for name, module in (("minikafka", "minikafka"), ("minikafka-broker", "minikafka.broker")):
            self.add_program(f"/{folder}/bin/{name}", [sys.executable, "-m", module])
        self.copy_scripts(f"{folder}/bin")

    def copy_scripts(self, folder: str) -> None:
        """Copy the backup scripts to a folder below the root, with this machine's paths."""
        (self.root / folder).mkdir(parents=True, exist_ok=True)
        for script in (PROJECT / "minikafka/sbin").iterdir():
            copy = Path(shutil.copy(script, self.root / folder))
            copy.write_text(self.localized(script.read_text()))

    def set_up(self) -> None:
        self.borrow_software()
        self.run(SETTINGS + FORMAT + UNIT)

    def write_cluster_settings(self) -> None:
        """Write the single node's settings, with the voters and the replication of a cluster."""
        settings = re.sub(r"(?m)^.*(replication.factor|min.isr)=1\n", "", SETTINGS)
        voters = SERVERS.replace("9092", "9093")
        replication = "default.replication.factor=3\nmin.insync.replicas=2"
        self.run(settings.replace("=10.0.0.1:9093", f"={voters}\n{replication}"))


def _unprivileged_user() -> str:
    """Return `nobody` if this process can switch to that user, and otherwise the current user.

    `nobody` must be able to read this checkout, and to run both this Python and the `python3.15`
    in PATH, with which the page installs the software.
    """
    if os.geteuid() == 0:
        reading = ["test", "-r", __file__]
        for python in (sys.executable, shutil.which("python3.15") or sys.executable):
            reading += ["-a", "-x", python]  # Each link on the way must be readable too.
        if subprocess.run(reading, user="nobody", check=False).returncode == 0:
            return "nobody"
    return pwd.getpwuid(os.geteuid()).pw_name


@contextmanager
def machines(count: int, *, as_ourselves: bool = False) -> Iterator[list[Machine]]:
    if sys.platform != "linux":
        pytest.skip("the page is for Linux")
    user = pwd.getpwuid(os.geteuid()).pw_name if as_ourselves else _unprivileged_user()
    ports = {port: free_port() for port in ("9092", "9093", "9094", "9095", "9404")}
    with TemporaryDirectory() as folder:  # Other users cannot read pytest's directories.
        Path(folder).chmod(0o755)
        made = [Machine(Path(folder, str(n)), n, ports, user) for n in range(1, count + 1)]
        try:
            yield made
        finally:
            for machine in made:
                for unit in systemctl.running_units(machine.unit.parent):
                    systemctl.stop(unit, signal.SIGKILL)


def run_concurrently(nodes: Sequence[Machine], script: str) -> None:
    """Run a start command on all nodes together, because each start waits for a majority."""
    with ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(lambda node: node.run(script), nodes))


def start_cluster(all_machines: Sequence[Machine], settings: str = "") -> None:
    """Install the software on all machines, and start a cluster on the first three.

    `settings` is a script that changes each node's settings before its first start.
    """
    first, *others = cluster = all_machines[:3]
    for machine in all_machines:
        machine.borrow_software()
    steps = blocks("operating/cluster.md", "5. Format the disks")
    ids, formatting = (each.text.replace("@kafka", "@10.0.0.") for each in steps)
    first.run(ids)
    for machine in others:
        shutil.copy(first.root / "cluster.env", machine.root)
    for machine in cluster:
        machine.write_cluster_settings()
        machine.run(f"{settings}\n{formatting}")
    run_concurrently(cluster, UNIT)
    first.run(UNTIL_HEALTHY)


def assert_no_problems(machine: Machine) -> None:
    machine.run(f"{UNTIL_HEALTHY}\nminikafka doctor /etc/minikafka/server.properties")


def verify_unit(unit: Path) -> None:
    done = subprocess.run(
        ["systemd-analyze", "verify", unit], capture_output=True, text=True, check=False
    )
    # systemd warns about the user `nobody`, which replaces the page's user here.
    lines = [line for line in done.stderr.splitlines() if "Special user nobody" not in line]
    assert (done.returncode, [line for line in lines if "minikafka" in line]) == (0, [])


async def write_orders(machine: Machine, *values: bytes) -> None:
    """Write values to `orders` in a transaction, and set the group `billing` to offset 1."""
    async with Producer(machine.bootstrap, transactional_id="shop") as shop, shop.transaction():
        await shop.send_many("orders", values)
    async with Admin(machine.bootstrap) as admin:
        await admin.alter_group_offsets("billing", {TopicPartition("orders", 0): 1})


async def assert_orders(machine: Machine, *values: bytes) -> None:
    """Assert that `orders` holds exactly these values and that `billing` is at offset 1."""
    at = machine.bootstrap
    async with Admin(at) as admin:
        assert await admin.list_group_offsets("billing") == {TopicPartition("orders", 0): 1}
    said = machine.run(f"minikafka consume orders -e -b {at}")
    assert said.encode().split() == list(values)
