"""Builds the Dockerfile with buildah, on a base that is made locally instead of being pulled."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any, Final

from harness.root_python import add_python

PROJECT = Path(__file__).parents[3]
BASE, IMAGE = "localhost/minikafka-base-3.15", "localhost/minikafka"
RELEASED_IMAGE: Final = "localhost/minikafka-0.5.0"
"""The last release that chose its data directory without looking at the mounts."""

_RELEASED_COMMIT = "2569cba1"
_CACHE = Path.home() / ".cache" / "minikafka-image"
_CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
_PACKAGE_OF_TOOL = {
    "buildah": "buildah",
    "bwrap": "bubblewrap",
    "debootstrap": "debootstrap",
    "ip": "iproute2",
}


def buildah(*words: str) -> str:
    return subprocess.check_output(["buildah", *words], text=True).strip()


def _exists(image: str) -> bool:
    return image in buildah("images", "--format", "{{.Name}}").split()


def install_tools() -> None:
    if missing := [name for tool, name in _PACKAGE_OF_TOOL.items() if not shutil.which(tool)]:
        subprocess.run(["apt-get", "update"], check=True)
        subprocess.run(["apt-get", "install", "--yes", *missing], check=True)


def build_base() -> None:
    """Make a minimal Debian with Python 3.15, unless it exists. `DEBIAN_MIRROR` selects a mirror.

    The released image uses Debian's own Python.
    """
    if _exists(BASE):
        return
    root, partial = _CACHE / "rootfs", _CACHE / "rootfs.partial"
    if not root.exists():
        shutil.rmtree(partial, ignore_errors=True)
        partial.mkdir(parents=True)
        packages = "--include=python3,python3-venv,ca-certificates,netbase"
        mirror = os.environ.get("DEBIAN_MIRROR", "").split()
        command = ["debootstrap", "--variant=minbase", packages, "bookworm", str(partial), *mirror]
        subprocess.run(command, check=True)
        partial.rename(root)
    add_python(root)
    # The build would remove these files, which would make the image seem smaller than it is.
    shutil.rmtree(root / "var/lib/apt/lists", ignore_errors=True)
    for archive in root.glob("var/cache/apt/archives/*.deb"):
        archive.unlink()
    container = buildah("from", "scratch")
    buildah("copy", "--quiet", container, str(root), "/")
    buildah("config", "--env", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", container)
    buildah("commit", "--quiet", "--rm", "--format", "docker", container, BASE)


def build_released_image() -> None:
    """Build the image of release 0.5.0 from Git's history, unless it exists."""
    if _exists(RELEASED_IMAGE):
        return
    with tempfile.TemporaryDirectory() as source:
        archive = subprocess.check_output(["git", "archive", _RELEASED_COMMIT], cwd=PROJECT)
        subprocess.run(["tar", "--extract", "--directory", source], input=archive, check=True)
        build_image(Path(source), RELEASED_IMAGE)


def build_image(source: Path = PROJECT, image: str = IMAGE) -> None:
    """Build the image. Its pip uses this machine's package index and certificate authorities."""
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as pip_conf:
        index = os.environ.get("PIP_INDEX_URL", "https://pypi.org/simple")
        pip_conf.write(f"[global]\nindex-url = {index}\ncert = /run/authorities.crt\n")
        pip_conf.flush()
        command = [
            *("buildah", "bud", "--isolation=chroot", "--pull-never", "--format=docker"),
            *("--layers", f"--build-arg=BASE={BASE}", f"--tag={image}"),
            f"--volume={pip_conf.name}:/etc/pip.conf:ro",
            f"--volume={_CERTIFICATES}:/run/authorities.crt:ro",
        ]
        subprocess.run([*command, str(source)], check=True)


def configuration(image: str) -> dict[str, Any]:
    """Return the image's user, variables, command and health check, as Docker would read them."""
    return dict(json.loads(buildah("inspect", "--type=image", image))["Docker"]["config"])


def size_bytes(image: str) -> int:
    """Return the total size of an image's files."""
    container = buildah("from", "--pull-never", image)
    try:
        usage = subprocess.check_output(
            ["du", "--summarize", "--bytes", buildah("mount", container)]
        )
        return int(usage.split()[0])
    finally:
        buildah("rm", container)
