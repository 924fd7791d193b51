"""Builds what the machines share: a Debian system, and the software that they install.

The machines have no route to the outside, so everything that they need is downloaded here.
"""

import os
import shutil
import subprocess
import sys
import tomllib
import zlib
from pathlib import Path

from harness.project_files import ROOT
from harness.root_python import add_python

from long_runs.systemd.commits import released

FIRST_UID = 0x7000_0000
"""The host's id for a machine's root user, who therefore has no privileges on the host."""
MEDIA = ROOT / "build/systemd"
"""Every machine can read this folder as /media."""

_SUITE, _DEBIAN_PYTHON = "bookworm", "3.11"
"""The guides of the releases up to 0.14.0 install with Debian's Python."""
_PYTHON = "3.15"
_PACKAGES = (
    "systemd,systemd-sysv,dbus,ifupdown,iproute2,procps,openssh-server,"
    "python3,python3-venv,git,curl,openssl,kcat"
)
_HOST_TOOLS = {
    "debootstrap": "debootstrap",
    "systemd-nspawn": "systemd-container",
    "ip": "iproute2",
}
_CUSTOMIZE = r"""
rm -f /etc/resolv.conf /var/lib/dbus/machine-id /var/cache/apt/archives/*.deb
printf '[global]\nno-index = true\nfind-links = /media/wheels\n' > /etc/pip.conf
for unit in systemd-binfmt.service systemd-sysctl.service console-getty.service \
  proc-sys-fs-binfmt_misc.mount proc-sys-fs-binfmt_misc.automount \
  apt-daily.timer apt-daily-upgrade.timer; do ln -sf /dev/null /etc/systemd/system/$unit; done
mkdir -p -m 700 /root/.ssh
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > /root/.ssh/known_hosts
"""
_CHECKSUM = zlib.crc32(f"{_SUITE}{_PACKAGES}{_CUSTOMIZE}".encode())
SYSTEM = Path.home() / ".cache/minikafka-systemd" / f"{_SUITE}-{_CHECKSUM:08x}"


def install_tools() -> None:
    if missing := [package for tool, package in _HOST_TOOLS.items() if not shutil.which(tool)]:
        _run("apt-get", "update")
        _run("apt-get", "install", "--yes", "--no-install-recommends", *missing)


def build_system() -> None:
    """Build the machines' root file system in `SYSTEM`, unless an earlier run has.

    `DEBIAN_MIRROR` selects a mirror.
    """
    if SYSTEM.exists():
        return
    partial = SYSTEM.with_suffix(".partial")
    if partial.exists():
        shutil.rmtree(partial)
    partial.mkdir(parents=True)
    # An interrupted debootstrap would leave its mounts behind.
    bootstrap = ("debootstrap", "--variant=minbase", f"--include={_PACKAGES}", _SUITE, partial)
    _run("unshare", "--mount", *bootstrap, *os.environ.get("DEBIAN_MIRROR", "").split())
    add_python(partial)
    _run("chroot", partial, "sh", "-ec", _CUSTOMIZE)
    hand_over(partial)
    partial.rename(SYSTEM)


def hand_over(tree: Path) -> None:
    """Shift the owners of files that the host has written to the machines' range of ids."""
    for path in (tree, *tree.rglob("*")):
        status = path.lstat()
        if status.st_uid < FIRST_UID:
            os.lchown(path, FIRST_UID + status.st_uid, FIRST_UID + status.st_gid)
            if not path.is_symlink():
                path.chmod(status.st_mode)  # A change of owner clears the set-user-ID bit.


def gather_software() -> None:
    """Put a clone of this checkout, and the wheels that pip needs to install it, into `MEDIA`."""
    if MEDIA.exists():
        shutil.rmtree(MEDIA)
    _run("git", "clone", "--quiet", ROOT, MEDIA / "minikafka")
    constraints = ("--constraint", str(ROOT / "tests/constraints.txt"))
    _download_requirements((ROOT / "pyproject.toml").read_text(), _PYTHON, *constraints)
    _download_requirements(released("pyproject.toml"), _DEBIAN_PYTHON)


def _download_requirements(pyproject: str, python_version: str, *options: str) -> None:
    declared = tomllib.loads(pyproject)
    _run(
        *(sys.executable, "-m", "pip", "download", "--quiet", "--dest", MEDIA / "wheels"),
        *("--only-binary=:all:", f"--python-version={python_version}", *options),
        *declared["build-system"]["requires"],
        *declared["project"]["dependencies"],
    )


def _run(*words: str | Path) -> None:
    subprocess.run(words, check=True)
