"""Runs the image's contents as Docker would, with bubblewrap.

Each container has its own writable root, host name and processes, and runs as the image's user. All
containers share one loopback interface, on which each has its own address.
"""

import os
import re
import secrets
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, NamedTuple

from harness.waiting import wait_until

DATA = "/var/lib/kafka/data"
TMPFS = Path("tmpfs")
"""Stands for a tmpfs in `Container.volumes`."""

_CLIENT_TIMEOUT_S = 90


class Image(NamedTuple):
    """The directory with an image's files, and the image's configuration."""

    root: str
    configuration: Mapping[str, Any]


class Container:
    """A container that has been created. Files can be put into it before and after `start`.

    `volumes` maps each mount point to a directory of this machine.
    """

    def __init__(
        self, root: Path, image: Mapping[str, Any], name: str, variables: Mapping[str, str]
    ) -> None:
        self.root, self.name, self.user = root, name, image["User"]
        self.variables = dict(variables)
        self.volumes: dict[str, Path] = {}
        self._image = image
        self._defaults = dict(each.split("=", 1) for each in image["Env"])
        self._defaults |= {"HOME": "/home/appuser", "HOSTNAME": name}
        self._log = root.with_name("log")
        self._process: subprocess.Popen[bytes] | None = None
        self.started_s = 0.0

    def put(self, path: str, content: str | bytes) -> None:
        """Create a file that anyone can read and execute. It appears with its whole content."""
        target = self.root / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        partial = target.with_name(f"{target.name}.partial")
        partial.write_bytes(content.encode() if isinstance(content, str) else content)
        partial.chmod(0o755)
        partial.rename(target)

    def start(self, command: Sequence[str] = (), *, read_only: bool = False) -> Container:
        """Run a command, by default the image's, as process 1."""
        mounts: list[str] = []
        for point, source in sorted(self.volumes.items()):
            kind = ("--perms", "1777", "--tmpfs") if source == TMPFS else ("--bind", str(source))
            mounts += (*kind, point)
        sandbox = [
            # A shell's background job ignores SIGINT, which a real container would not inherit.
            *("env", "--default-signal"),
            *("bwrap", "--ro-bind" if read_only else "--bind", str(self.root), "/"),
            *(*mounts, "--dev", "/dev", "--proc", "/proc"),
            *("--chmod", "1777", "/dev/shm", "--chdir", self._image["WorkingDir"]),
            *("--unshare-pid", "--as-pid-1", "--unshare-uts", "--hostname", self.name),
        ]
        self.started_s = time.monotonic()
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(
                [*sandbox, *self._as_user(command or self._image["Cmd"])],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=self._defaults | self.variables,
            )
        return self

    def _as_user(self, command: Sequence[str]) -> list[str]:
        return ["setpriv", f"--reuid={self.user}", "--regid=0", "--clear-groups", *command]

    def _pid(self) -> int:
        """Return the id by which this machine knows the container's process 1."""
        assert self._process is not None
        children = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children")
        return int(wait_until(children.read_text, what=self.log, interval_s=0.002))

    def run(self, script: str | Sequence[str]) -> subprocess.CompletedProcess[str]:
        """Run a shell script or a command in the container, like `docker exec`."""
        command = ["/bin/sh", "-c", script] if isinstance(script, str) else script
        pid = self._pid()
        # Until the sandbox is complete, process 1 still has this machine's root.
        wait_until(lambda: Path(f"/proc/{pid}/comm").read_text() != "bwrap\n", interval_s=0.002)
        enter = ["nsenter", f"--target={pid}", "--mount", "--pid", "--uts", "--root", "--wd"]
        return subprocess.run(
            [*enter, *self._as_user(command)],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            env=self._defaults | self.variables,
            timeout=_CLIENT_TIMEOUT_S,
            check=False,
        )

    def output(self, script: str | Sequence[str]) -> str:
        done = self.run(script)
        assert done.returncode == 0, (done, self.log())
        return done.stdout

    def is_healthy(self) -> bool:
        """Run the image's own health check once."""
        assert self._process is not None
        assert self._process.poll() is None, self.log()
        return self.run(self._image["Healthcheck"]["Test"][1:]).returncode == 0

    def wait_until_healthy(self) -> float:
        """Return the seconds from the start to the first successful health check."""
        wait_until(self.is_healthy, what=self.log, interval_s=0.05)
        return time.monotonic() - self.started_s

    def log(self) -> str:
        return self._log.read_text(errors="replace")

    def wait_for_line(self, pattern: str) -> None:
        wait_until(lambda: re.search(pattern, self.log()), what=self.log)

    def wait(self, timeout_s: float = _CLIENT_TIMEOUT_S) -> int:
        assert self._process is not None
        return self._process.wait(timeout_s)

    def stop(self) -> int:
        """Send SIGTERM to process 1, and wait for as long as `docker stop` does."""
        os.kill(self._pid(), signal.SIGTERM)
        return self.wait(10)

    def kill(self) -> None:
        if self._process is not None and self._process.poll() is None:
            with suppress(ProcessLookupError, FileNotFoundError):
                os.kill(self._pid(), signal.SIGKILL)
            self.wait()


class Network:
    """Creates containers that know each other by name, and removes them when `cleanup` closes."""

    def __init__(self, image: Image, directory: Path, cleanup: ExitStack) -> None:
        self._image = image
        self._directory, self._cleanup = directory, cleanup
        self._containers: dict[str, Container] = {}

    def create(
        self,
        name: str,
        variables: Mapping[str, str],
        *,
        shares_ports: bool = False,
        image: Image | None = None,
    ) -> Container:
        """Create a container. With `shares_ports`, its listeners and `localhost` use only its own
        address, because other containers listen on the same ports of the shared interface.
        """
        address = f"127.0.0.{len(self._containers) + 2}"
        variables = dict(variables)
        for key in (
            variables.keys() & {"KAFKA_LISTENERS", "KAFKA_CFG_LISTENERS"} if shares_ports else ()
        ):
            variables[key] = re.sub(r"//(0\.0\.0\.0)?:", f"//{address}:", variables[key])
        container = self._new_container(name, variables, image or self._image)
        hosts = "".join(
            f"127.0.0.{n} {each}\n" for n, each in enumerate([*self._containers, name], 2)
        )
        container.put(
            "/etc/hosts", f"{address if shares_ports else '127.0.0.1'} localhost\n{hosts}"
        )
        for other in self._containers.values():
            other.put("/etc/hosts", (other.root / "etc/hosts").read_text() + f"{address} {name}\n")
        self._containers[name] = container
        return container

    def replace(self, old: Container, *, keeps_anonymous_volume: bool = False) -> Container:
        """Stop a container, and create one from the current image with the same volumes.

        `docker compose up` keeps the anonymous volume, whereas `docker compose down` abandons it.
        """
        assert old.stop() == 0, old.log()
        new = self._containers[old.name] = self._new_container(old.name, old.variables, self._image)
        new.put("/etc/hosts", (old.root / "etc/hosts").read_text())
        for point, source in old.volumes.items():
            if keeps_anonymous_volume or not re.fullmatch("[0-9a-f]{64}", source.parent.name):
                new.volumes[point] = source
        return new

    def add_volume(self, container: Container, point: str, name: str = "named") -> Path:
        """Mount a new volume. Like Docker, fill it with the image's files at its mount point."""
        volume = container.volumes[point] = self._directory / "volumes" / name / "_data"
        volume.parent.mkdir(parents=True)
        subprocess.run(["cp", "--archive", f"{container.root}{point}", volume], check=True)
        return volume

    def _new_container(self, name: str, variables: Mapping[str, str], image: Image) -> Container:
        identity = secrets.token_hex(32)
        container = Container(
            self._mount(identity[:12], image), image.configuration, name, variables
        )
        self._cleanup.callback(container.kill)
        container.put("/etc/resolv.conf", "")
        for point in image.configuration["Volumes"]:
            self.add_volume(container, point, identity)
        return container

    def _mount(self, name: str, image: Image) -> Path:
        root, upper, work = (self._directory / name / each for each in ("root", "upper", "work"))
        for directory in (root, upper, work):
            directory.mkdir(parents=True)
        options = f"lowerdir={image.root},upperdir={upper},workdir={work}"
        subprocess.run(["mount", "-t", "overlay", "overlay", "-o", options, root], check=True)
        self._cleanup.callback(subprocess.run, ["umount", "--lazy", root], check=True)
        return root
