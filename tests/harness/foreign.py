"""Installs the non-Python software that the interop tests need: `python -m harness.foreign`.

Java, Maven, Go and Node.js must be installed already, because Debian's are too old. kcat and the
other small programs are installed with apt if they are missing, which needs root. Maven downloads
Apache Kafka. Go and npm download their dependencies at the locked versions.
"""

import os
import shutil
import subprocess
import sys

from harness.schemas import registry
from harness.third_party import apache, go, java_programs, kcat, node
from harness.third_party.toolchains import GO, JAVA, JAVAC, NODE

_PACKAGES = ("fish", "kcat", "openssl", "zsh")
"""Each of these Debian packages has a program of its name."""


def install_packages(packages: list[str]) -> None:
    """Install Debian packages. Raises RuntimeError without apt or root."""
    if shutil.which("apt-get") is None or os.geteuid() != 0:
        raise RuntimeError(f"please install: {' '.join(packages)}")
    environment = os.environ | {"DEBIAN_FRONTEND": "noninteractive"}
    for arguments in (["update"], ["install", "-y", "--no-install-recommends", *packages]):
        command = ["apt-get", "-q", *arguments]
        subprocess.run(command, env=environment, stdout=subprocess.DEVNULL, check=True)


def install() -> None:
    """Install everything. Raises RuntimeError or CalledProcessError on failure."""
    for toolchain in (JAVA, JAVAC, GO, NODE):
        toolchain.find()
    if packages := [each for each in _PACKAGES if shutil.which(each) is None]:
        install_packages(packages)
    apache.install()
    apache.avro_jars()
    kcat.executable()
    java_programs.install()
    java_programs.archive_classes()
    go.install()
    node.install()
    registry.install()


if __name__ == "__main__":
    try:
        install()
    except (RuntimeError, subprocess.CalledProcessError) as error:
        sys.exit(f"Cannot install the tools that `make interop` needs: {error}")
