"""Unpacks Debian's Python for another processor, with minikafka's dependencies and pytest.

This needs apt on x86-64, but not root. It installs nothing and registers no binfmt handler.
Instead, `bin/python` is a script, which is also the `sys.executable` of the Python that it starts.
i386 runs natively if the kernel allows it, and the others run under qemu-user.
"""

import getpass
import shlex
import shutil
import subprocess
import sys
from importlib.metadata import distribution
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.brokers.broker import PROJECT

QEMU_NAMES = {
    "i386": "i386",
    "armhf": "arm",
    "arm64": "aarch64",
    "s390x": "s390x",
    "ppc64el": "ppc64le",
    "riscv64": "riscv64",
}
"""Debian's name and qemu's name for each processor."""
_HOME = Path.home() / ".cache" / "minikafka-processors"
_SUITE = "forky"
_PYTHON = "python3.15"
_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
_MODULES = "crc32c hypothesis msgpack pytest pytest-asyncio pytest-timeout"


def install(processor: str, *modules: str) -> Path:
    """Return a Python for `processor` that imports this checkout and Debian's further `modules`.

    It is downloaded only once.
    """
    home = _HOME / processor
    packages = [_PYTHON, *(f"python3-{name}" for name in (*_MODULES.split(), *modules))]
    root = _unpacked(processor, home / "root", packages)
    if not (root / "lib").exists():
        (root / "lib").symlink_to("usr/lib")
    real, script = root / "usr/bin" / _PYTHON, home / "bin/python"
    libraries = next(root.glob("usr/lib/*/libc.so.6")).parent
    command = shlex.join(map(str, [*_runner(processor, root, libraries), script, real]))
    openssl = shlex.quote(str(libraries / "ossl-modules"))
    _write(script, f'#!/bin/sh\nOPENSSL_MODULES={openssl} exec {command} "$@"\n')
    script.chmod(0o755)
    _write(home / "pyvenv.cfg", f"home = {real.parent}\ninclude-system-site-packages = false\n")
    site = home / "lib" / real.name / "site-packages"
    paths = (root / "usr/lib/python3/dist-packages", PROJECT, PROJECT / "clients")
    _write(site / "minikafka.pth", "".join(f"{path}\n" for path in paths))
    for name in ("METADATA", "entry_points.txt"):
        _write(site / "minikafka.dist-info" / name, distribution("minikafka").read_text(name) or "")
    return script


def add_wheels(python: Path, machine: str, *names: str) -> None:
    """Give a Python from `install` the versions of packages that this environment has."""
    (site,) = python.parents[1].glob("lib/python*/site-packages")
    version = site.parent.name.removeprefix("python")
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    # pip does not infer that a wheel for an older glibc also fits.
    platforms = [f"--platform=manylinux{glibc}_{machine}" for glibc in ("_2_28", "2014")]
    build = [*platforms, f"--python-version={version}", "--only-binary=:all:"]
    wanted = [f"{name}=={distribution(name).version}" for name in names]
    subprocess.run([*pip, *build, "--upgrade", f"--target={site}", *wanted], check=True)


def _runner(processor: str, root: Path, libraries: Path) -> list[str | Path]:
    """Return the command that runs a program. It is followed by `argv[0]` and the program."""
    if processor == "i386" and _can_run(loader := libraries / "ld-linux.so.2"):
        return [loader, "--library-path", libraries, "--argv0"]
    qemu = _unpacked("amd64", _HOME / "qemu", ["qemu-user"])  # It is linked statically.
    return [qemu / f"usr/bin/qemu-{QEMU_NAMES[processor]}", "-L", root, "-0"]


def _can_run(program: Path) -> bool:
    try:
        return subprocess.run([program, "--version"], capture_output=True).returncode == 0
    except OSError:
        return False


def _unpacked(processor: str, target: Path, packages: list[str]) -> Path:
    """Unpack `packages` and their dependencies into `target`, unless they are there."""
    listed = target / "packages.txt"  # It is written last, so an interrupted download restarts.
    if not listed.exists() or listed.read_text().split() != [_SUITE, *packages]:
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir(parents=True)
        with TemporaryDirectory() as state:
            for package in _download(processor, packages, Path(state)):
                subprocess.run(["dpkg", "--extract", package, target], check=True)
        listed.write_text("\n".join([_SUITE, *packages]))
    return target


def _download(processor: str, packages: list[str], state: Path) -> list[Path]:
    """Download packages from the system's own source, with a private state of apt in `state`."""
    targets = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
    sources = subprocess.check_output(targets, text=True).split()
    if not sources:
        raise SystemExit("make processors needs Debian's package lists; run apt-get update")
    _write(state / "sources.list", f"deb [signed-by={_KEYRING}] {sources[0]} {_SUITE} main\n")
    (state / "status").touch()
    for folder in ("lists", "archives"):
        (state / folder / "partial").mkdir(parents=True)
    options = {
        "APT::Architecture": processor,
        "APT::Architectures": processor,
        "APT::Sandbox::User": getpass.getuser(),
        "Acquire::Languages": "none",
        "Dir::Cache": state,
        "Dir::State": state,
        "Dir::State::status": state / "status",
        "Dir::Etc::SourceList": state / "sources.list",
        "Dir::Etc::SourceParts": "/dev/null",
    }
    apt = ["apt-get", "-qq", *(f"-o{key}={value}" for key, value in options.items())]
    subprocess.run([*apt, "update"], check=True)
    install = ["install", "--yes", "--download-only", "--no-install-recommends"]
    subprocess.run([*apt, *install, *packages], check=True)
    return sorted(state.glob("archives/*.deb"))


def _write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
