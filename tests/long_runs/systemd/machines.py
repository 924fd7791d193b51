"""Boots Debian machines with real systemd, and runs the guide's commands on them unchanged.

Each machine is a container with its own users, processes and network. Its disk is an overlay on
the shared system, so a machine with the software boots in seconds. It cannot mount block devices,
and killing it loses no unflushed data, because the host's page cache survives.
"""

import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from tempfile import mkdtemp

from harness.guides import Reader
from harness.waiting import wait_until

from long_runs.systemd import image

ADDRESSES = {f"kafka{n}": f"10.0.0.{n}" for n in (1, 2, 3, 4)} | {"laptop": "10.0.0.9"}
TIMEOUT_S = 600
"""How long a boot or a block may take. pip needs minutes on a busy host."""

_SCRIPT = str(Path(__file__).with_name("machine.sh"))


class Machine:
    """A running machine with a terminal of root's, which is `reader`."""

    def __init__(self, name: str, folder: Path, group: Path, layers: Sequence[Path]) -> None:
        self.name = name
        self.disk = folder / "disk"
        self._group = group
        self._console = folder / "console"
        self._write_identity()
        self.reader = Reader(folder, "localhost:9092", prefix=[_SCRIPT, "enter", str(group)])
        options = [group, name, ":".join(map(str, layers)), image.MEDIA, image.FIRST_UID]
        with self._console.open("wb") as console:
            self._supervisor = subprocess.Popen(
                ["unshare", "--mount", _SCRIPT, "boot", *map(str, options)],
                cwd=folder,
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
                start_new_session=True,
            )

    def _write_identity(self) -> None:
        # Debian resolves a machine's own name to a loopback address.
        hosts = ADDRESSES | {"localhost": "127.0.0.1", self.name: "127.0.1.1"}
        interface = f"auto host0\niface host0 inet static\n  address {ADDRESSES[self.name]}/24\n"
        (self.disk / "etc/network").mkdir(parents=True)
        for name, text in {
            "hostname": f"{self.name}\n",
            "hosts": "".join(f"{address} {host}\n" for host, address in hosts.items()),
            "machine-id": "",
            "network/interfaces": interface,
        }.items():
            (self.disk / "etc" / name).write_text(text)
        image.hand_over(self.disk)

    def wait_for_boot(self, *, other_than: str = "") -> None:
        """Wait until the machine is on the network, in another boot than the one with that id."""

        def has_booted() -> bool:
            assert self._supervisor.poll() is None, self._console.read_text()
            status, boot_id = self.attempt(
                "systemctl is-active --quiet ssh && cat /proc/sys/kernel/random/boot_id"
            )
            return status == 0 and boot_id != other_than

        wait_until(has_booted, what=self._console.read_text, timeout_s=TIMEOUT_S, interval_s=0.5)

    def attempt(self, commands: str) -> tuple[int, str]:
        """Run commands that may fail, and return the last one's status and the output."""
        command = self.reader.start(commands)
        return command.wait(TIMEOUT_S), "\n".join(command.lines)

    def run(self, commands: str) -> str:
        """Run commands that must all succeed, and keep the variables that they export."""
        status, output = self.attempt(f"set -e\n{commands}")
        assert status == 0, f"On {self.name}:\n{commands}\n{output}"
        for export in re.findall(r"(?m)^(?:export|unset) .*", commands):
            self.reader.run(export)
        return output

    def paste(self, block: str) -> int:
        """Type a block into an interactive shell, which must survive it, and return its status."""
        _, output = self.attempt(f"bash -i <<'PASTED'\n{block}echo \"status $?\"\nPASTED")
        printed = re.search(r"(?m)status (\d+)$", output)
        assert printed, f"The block has closed the shell:\n{output}"
        return int(printed[1])

    def write(self, path: str, text: str) -> None:
        self.run(f"cat > {path} <<'WRITTEN'\n{text.strip()}\nWRITTEN")

    def service(self, name: str) -> str:
        """Return a property of the node's unit, such as `ActiveState`."""
        return self.run(f"systemctl show --value --property={name} minikafka")

    def command_line(self) -> str:
        """Return the command line of the node's process, which starts with its Python."""
        return self.run(f"ps -o args= -p {self.service('MainPID')}")

    def journal(self, options: str = "") -> list[str]:
        """Return the lines that the node has written since the machine booted."""
        reading = f"journalctl --quiet --boot --output=cat -t minikafka-broker {options}"
        return self.run(f"journalctl --sync\n{reading}").splitlines()

    def reboot(self) -> None:
        boot_id = self.run("cat /proc/sys/kernel/random/boot_id")
        self.attempt("systemctl reboot")  # The shutdown can kill the command.
        self.wait_for_boot(other_than=boot_id)

    def shut_down(self) -> None:
        self.attempt("systemctl poweroff")
        self._supervisor.wait(TIMEOUT_S)

    def switch_off(self) -> None:
        """Kill every process of the machine at once."""
        if not self._group.exists():
            return
        (self._group / "cgroup.kill").write_text("1")
        self._supervisor.kill()
        self._supervisor.wait()
        # The machine ends only once the terminal's shells have reaped their killed commands.
        wait_until(lambda: "populated 0" in (self._group / "cgroup.events").read_text())
        self.reader.__exit__()
        subprocess.run(["find", self._group, "-depth", "-type", "d", "-delete"], check=True)

    def print_journal(self) -> None:
        """Print the end of the journal, which pytest shows if the test has failed."""
        if self._supervisor.poll() is None:
            _, journal = self.attempt("journalctl --lines=60 --unit='minikafka*'")
            sys.stdout.write(f"The journal of {self.name}:\n{journal}\n")


class Site:
    """Switches on machines in this process's network. Leaving `cleanup` discards them."""

    def __init__(self, folder: Path, installations: dict[str, Path]) -> None:
        self._folder = folder
        self._installations = installations
        self.cleanup = ExitStack()

    def new_machine(self, name: str, software: str) -> Machine:
        """Boot a machine that has run the block `software`. Another of that name must be off.

        Each such block runs only once, and later machines start from the disk that it has left.
        """
        if software not in self._installations:
            first = self._boot(name, [image.SYSTEM])
            first.run(f"cp -r /media/minikafka .\numask 077\n{software}")
            first.shut_down()
            shutil.rmtree(first.disk / "var/log/journal")
            kept = Path(mkdtemp(dir=self._folder), "installation")
            self._installations[software] = first.disk.rename(kept)
        return self._boot(name, [self._installations[software], image.SYSTEM])

    def _boot(self, name: str, layers: Sequence[Path]) -> Machine:
        folder = Path(mkdtemp(prefix=f"minikafka-{name}-", dir=self._folder))
        self.cleanup.callback(shutil.rmtree, folder)
        group = _own_control_group() / folder.name
        group.mkdir()
        machine = Machine(name, folder, group, layers)
        self.cleanup.callback(machine.switch_off)
        machine.wait_for_boot()
        self.cleanup.callback(machine.print_journal)
        return machine


def _own_control_group() -> Path:
    """Return this process's control group of version 2, which can exist beside version 1."""
    finding = ["findmnt", "--noheadings", "--first-only", "--types=cgroup2", "--output=TARGET"]
    (own,) = re.findall(r"(?m)^0::(.*)", Path("/proc/self/cgroup").read_text())
    return Path(subprocess.check_output(finding, text=True).strip() + own)


def on_all(machines: Sequence[Machine], commands: str) -> None:
    with ThreadPoolExecutor(len(machines)) as pool:
        list(pool.map(lambda machine: machine.run(commands), machines))


def reboot_all(machines: Sequence[Machine]) -> None:
    with ThreadPoolExecutor(len(machines)) as pool:
        list(pool.map(Machine.reboot, machines))
