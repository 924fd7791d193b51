"""Runs Apicurio Registry as a child process, with in-memory storage and Confluent's API."""

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

from harness.brokers.broker import free_port
from harness.third_party import apache
from harness.third_party.toolchains import MAVEN, MAVEN_DEPENDENCY_PLUGIN
from harness.waiting import wait_until

VERSION = "2.3.1.Final"
HOME = Path.home() / ".cache" / "apicurio-registry"
_JAR = HOME / f"apicurio-registry-app-{VERSION}-runner.jar"
_API = "/apis/ccompat/v6"


def install() -> None:
    """Download the registry with Maven if necessary."""
    if _JAR.exists():
        return
    HOME.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=HOME.parent) as scratch:
        goal = f"{MAVEN_DEPENDENCY_PLUGIN}:unpack"
        artifact = f"-Dartifact=io.apicurio:apicurio-registry-app:{VERSION}:tar.gz:all"
        command = [MAVEN.find(), "-q", "-B", goal, artifact, f"-DoutputDirectory={scratch}/app"]
        subprocess.run(command, cwd=scratch, check=True)
        Path(scratch, "app").rename(HOME)


@contextmanager
def running_registry(directory: Path) -> Iterator[str]:
    """Start a registry and yield its URL."""
    install()
    port, log = free_port(), directory / "registry.log"
    address = (f"-Dquarkus.http.port={port}", "-Dquarkus.http.host=127.0.0.1")
    command = [apache.java(), *apache.TOOL_FLAGS, *address, "-jar", str(_JAR)]
    with (
        log.open("wb") as output,
        subprocess.Popen(command, stdout=output, stderr=output, cwd=directory) as process,
    ):
        try:
            wait_until(
                lambda: process.poll() is not None or _answers(port),
                what=lambda: f"the registry to start:\n{log.read_text()[-2000:]}",
                timeout_s=120,
            )
            assert process.poll() is None, f"the registry exited:\n{log.read_text()[-2000:]}"
            yield f"http://127.0.0.1:{port}{_API}"
        finally:
            process.kill()


def _answers(port: int) -> bool:
    with suppress(OSError), closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        connection.request("GET", f"{_API}/subjects")
        return connection.getresponse().status == 200
    return False
