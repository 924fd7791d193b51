"""Runs a page's commands unchanged, on computers that are made of Linux namespaces.

Each computer has its own network, host name, processes, users and system directories, so file
owners, fixed ports and host names behave as on real machines. Only `systemctl`, `scp` and the
installation with pip are stand-ins. This needs root, iproute2 and overlayfs.
"""

import re
import shlex
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from harness.guides import Reader, blocks
from harness.hosts import namespaces, systemctl
from harness.project_files import ROOT

_HOME = "/opt/home"
_PYTHON = Path(sys.executable).resolve().relative_to(Path(sys.base_prefix).resolve())
# The service's user may be unable to reach the interpreter and the checkout where they are.
_BORROWED = {"python": sys.base_prefix, "packages": sysconfig.get_path("purelib"), "source": ROOT}
_RUN_MODULE = (
    "env PYTHONHOME=/opt/python LD_LIBRARY_PATH=/opt/python/lib "
    f"PYTHONPATH=/opt/source:/opt/source/clients:/opt/packages /opt/python/{_PYTHON} -m"
)
_BOOT = """
hostname "$1"
mount -t tmpfs layers "$2/layers"
for each in /etc /opt /usr/local/bin /var/lib; do
  mkdir -p "$2/layers/upper$each" "$2/layers/work$each"
  mount -t overlay overlay "$each" \
    -o "lowerdir=$each,upperdir=$2/layers/upper$each,workdir=$2/layers/work$each"
done
mkdir -p /etc/minikafka /etc/systemd/system
mount --bind "$2/etc/minikafka" /etc/minikafka
echo booted
exec cat
"""
# Like scp, cp keeps the owner and the mode of a file that it overwrites.
_SCP = """to=${{*: -1}}; to=${{to#root@}}; exec cp "${{@:1:$#-1}}" "{disks}/${{to/:/}}" """


class Computer:
    """A computer with a terminal of root's, which is `reader`."""

    def __init__(self, name: str, launcher: list[str], disks: Path, hosts: str) -> None:
        self.name = name
        for folder in ("layers", "etc/minikafka"):
            (disks / name / folder).mkdir(parents=True)
        unshare = ["unshare", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child"]
        self._init = subprocess.Popen(
            [*launcher, *unshare, "sh", "-ec", _BOOT, "boot", name, disks / name],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert self._init.stdout is not None
        assert self._init.stdout.readline() == b"booted\n"
        self.path(_HOME).mkdir()
        # Debian resolves a machine's own name to a loopback address.
        others = "".join(line for line in hosts.splitlines(True) if line.split()[1] != name)
        self.path("/etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {name}\n{others}")
        pid = self._init.pid
        enter = ["nsenter", f"--target={pid}", "--net", "--mount", "--uts"]
        self.reader = Reader(
            disks,
            "localhost:9092",
            prefix=[*enter, f"--pid=/proc/{pid}/ns/pid_for_children", "env", "-C", _HOME],
            env={"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"},
        )
        for target, source in _BORROWED.items():
            self.run(
                f"mkdir /opt/{target}; mount --bind -r {shlex.quote(str(source))} /opt/{target}"
            )
        unit = "/etc/systemd/system/minikafka.service"
        stand_in = shlex.join([sys.executable, "-P", systemctl.__file__, unit])
        self._add_program("/usr/local/bin/systemctl", f'exec {stand_in} "$@"')
        self._add_program("/usr/local/bin/scp", _SCP.format(disks=disks))
        self._add_program("/usr/local/bin/python", f'exec {sys.executable} "$@"')

    def path(self, path: str) -> Path:
        """Return the path by which the test reaches a file of this computer."""
        return Path(f"/proc/{self._init.pid}/root{Path(_HOME, path)}")

    def _add_program(self, path: str, script: str) -> None:
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(f"#!/bin/bash\n{script}\n")
        self.path(path).chmod(0o755)

    def run(self, script: str) -> str:
        """Run a script whose every command must succeed, and keep the variables that it exports."""
        lines = self.reader.run(f"set -e\n{script}")
        for export in re.findall(r"(?m)^(?:export|unset) .*", script):
            self.reader.run(export)
        return "\n".join(lines)

    def install(self) -> None:
        """Follow the guide's installation, but use this checkout in place of pip's slow work."""
        self._add_program("/opt/minikafka/bin/pip", "true")
        for program, module in (("minikafka", ""), ("minikafka-broker", ".broker")):
            script = f'exec {_RUN_MODULE} minikafka{module} "$@"'
            self._add_program(f"/opt/minikafka/bin/{program}", script)
        (software,) = blocks("operating/README.md", "The software")
        self.run(software.text.replace("python3 -m venv", "true"))

    def switch_off(self) -> None:
        """Kill every process of the computer at once, and discard its data."""
        if self._init.returncode is None:
            self._init.kill()
            self._init.communicate()
            self.reader.__exit__()


class Site:
    """A network with a place for each host name, in which computers are switched on."""

    def __init__(self, names: tuple[str, ...], network: namespaces.Network, disks: Path) -> None:
        self._places = dict(zip(names, network.hosts_and_launchers, strict=True))
        self._disks = disks
        self.cleanup = ExitStack()

    def new_computer(self, name: str) -> Computer:
        """Switch on a computer with empty disks. An earlier one of that name must be off."""
        if (disk := self._disks / name).exists():
            disk.rename(disk.with_suffix(f".{disk.stat().st_ino}"))
        hosts = "".join(f"{address} {host}\n" for host, (address, _) in self._places.items())
        computer = Computer(name, list(self._places[name][1]), self._disks, hosts)
        self.cleanup.callback(computer.switch_off)
        return computer


@contextmanager
def site(*names: str) -> Iterator[Site]:
    if sys.platform != "linux" or not namespaces.available():
        pytest.skip("network namespaces need root and iproute2")
    with TemporaryDirectory() as disks, namespaces.Network(len(names)) as network:
        made = Site(names, network, Path(disks))
        with made.cleanup:
            yield made
