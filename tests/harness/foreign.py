"""Installs the non-Python software that the interop tests need: `python -m harness.foreign`.

kcat, Java, Go and Node are installed with apt if they are missing, which needs root. Maven
downloads Apache Kafka. Go and npm download their dependencies at the locked versions.
"""

import os
import shutil
import subprocess
import sys

from harness.schemas import registry
from harness.third_party import apache, go, java_programs, kcat, node

_PACKAGES = {
    "kcat": "kcat",
    "javac": "default-jdk-headless",
    "go": "golang-go",
    "node": "nodejs",
    "npm": "npm",
    "mvn": "maven",
    "openssl": "openssl",
    "zsh": "zsh",
    "fish": "fish",
}


def missing_packages() -> list[str]:
    """Return the Debian packages of the required programs that are not on PATH."""
    has_jars = (
        apache.installed() and registry.HOME.exists() and (apache.home() / "avro-libs").exists()
    )
    needed = _PACKAGES.keys() - ({"mvn"} if has_jars else set())
    return sorted(_PACKAGES[program] for program in needed if shutil.which(program) is None)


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
    if packages := missing_packages():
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
