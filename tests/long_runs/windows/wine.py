"""Installs Wine, a Windows build of CPython and its wheels, and runs that Python.

Everything except Wine is stored in `~/.cache/minikafka-windows`, and is installed only once.
"""

import os
import shutil
import subprocess
import sys
from importlib.metadata import distribution
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

PROJECT = Path(__file__).parents[3]
PYTHON_VERSION = "3.12"
HOME = Path.home() / ".cache" / "minikafka-windows"

_PYTHON = HOME / f"python-{PYTHON_VERSION}"
_SITE = _PYTHON / "Lib" / "site-packages"
_WHEELS = (
    "aiohttp",
    "aiokafka",
    "avro",
    "blockbuster",
    "colorama",  # pytest needs it on Windows, but pip evaluates markers for the running system.
    "confluent-kafka",
    "cramjam",
    "crc32c",
    "fastavro",
    "freezegun",
    "gevent",
    "cffi",  # gevent needs it on Windows.
    "googleapis-common-protos",
    "grpcio-tools",
    "jsonschema",
    "kafka-python",
    "lz4",
    "msgpack",
    "pyfakefs",
    "pytest",
    "pytest-asyncio",
    "pytest-timeout",
    "pytest-xdist",
    "time-machine",
)


def install() -> None:
    """Install whatever is missing, and make the Windows Python import this checkout."""
    if not shutil.which("wine"):
        if os.geteuid() != 0 or not shutil.which("apt-get"):
            sys.exit("make windows needs Wine; install your system's package `wine`")
        _call("apt-get", "update")
        _call("apt-get", "install", "--yes", "--no-install-recommends", "wine", "wine64")
    listed = _PYTHON / "wheels.txt"  # It is written last, so an interrupted installation restarts.
    if not listed.exists() or tuple(listed.read_text().split()) != _WHEELS:
        _install_python()
        _install_wheels()
        listed.write_text("\n".join(_WHEELS))
    _link_checkout()
    _call("wine", "winecfg", "-v", "win10")  # This also creates the prefix.


def _install_python() -> None:
    if not shutil.which("micromamba"):
        sys.exit("make windows needs micromamba on the PATH, to download Python from conda-forge")
    shutil.rmtree(_PYTHON, ignore_errors=True)
    source = ["--platform=win-64", "--override-channels", "--channel=conda-forge"]
    target = [f"--prefix={_PYTHON}", f"python={PYTHON_VERSION}"]
    _call("micromamba", "create", "--yes", "--quiet", *source, *target)
    # micromamba lays out pip for Linux, and Wine would confuse `lib` with `Lib`.
    for name in ("bin", "lib"):
        shutil.rmtree(_PYTHON / name, ignore_errors=True)
    (_PYTHON / "DLLs" / "_wmi.pyd").unlink()  # Python works without it, and it crashes Wine 8.


def _install_wheels() -> None:
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    build = ["--platform=win_amd64", f"--python-version={PYTHON_VERSION}", "--only-binary=:all:"]
    versions = f"--constraint={PROJECT / 'tests' / 'constraints.txt'}"
    _call(*pip, *build, versions, "--no-compile", f"--target={_SITE}", *_WHEELS)


def _link_checkout() -> None:
    """Imitate an editable installation, with the entry points of the one that runs this program."""
    (_SITE / "minikafka.pth").write_text(f"Z:{PROJECT}\nZ:{PROJECT / 'clients'}\n")
    installed, info = distribution("minikafka"), _SITE / "minikafka.dist-info"
    info.mkdir(exist_ok=True)
    for name in ("METADATA", "entry_points.txt"):
        (info / name).write_text(installed.read_text(name) or "")
    # A command is pip's launcher, followed by a line that names Python and by a zipped program.
    launcher = Path(str(distribution("pip").locate_file("pip/_vendor/distlib/t64.exe")))
    python_line = f'#!"Z:{_PYTHON}/python.exe"\n'.encode()
    for command in installed.entry_points.select(group="console_scripts"):
        program = f"from {command.module} import {command.attr}\nraise SystemExit({command.attr}())"
        with ZipFile(archive := BytesIO(), "w") as zipped:
            zipped.writestr("__main__.py", program)
        parts = [launcher.read_bytes(), python_line, archive.getvalue()]
        (_PYTHON / f"{command.name}.exe").write_bytes(b"".join(parts))


def run_python(*arguments: str) -> int:
    """Run the Windows Python in the project's directory, and return its exit status."""
    # Python cannot start under Wine if its output is a file of the host, so use a pipe.
    with subprocess.Popen(
        ["wine", str(_PYTHON / "python.exe"), *arguments],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        cwd=PROJECT,
        env=_environment(),
    ) as process:
        assert process.stdout is not None
        while data := os.read(process.stdout.fileno(), 1 << 16):
            sys.stdout.buffer.write(data)
            sys.stdout.flush()
    return process.returncode


def stop() -> None:
    """End the processes in this installation's Wine prefix. Other prefixes are not affected."""
    subprocess.run(["wineserver", "--kill"], env=_environment(), check=False)


def _call(*command: str) -> None:
    HOME.mkdir(parents=True, exist_ok=True)
    subprocess.run(command, env=_environment(), check=True)


def _environment() -> dict[str, str]:
    inherited = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("PYTHON") and name != "DISPLAY"
    }
    return inherited | {
        "CONDA_OVERRIDE_WIN": "10",
        "WINEPREFIX": str(HOME / "prefix"),
        "WINEDEBUG": "-all",
        # Wine must neither offer to download .NET and a browser, nor wait in its debugger. Its
        # mount manager is not needed, and would be asked for a volume's label on every `os.stat`.
        "WINEDLLOVERRIDES": "mscoree=;mshtml=;winedbg.exe=;mountmgr.sys=",
        "WINEPATH": f"Z:{_PYTHON}/Library/bin",
        "LC_ALL": "C.UTF-8",  # Wine encodes file names according to the locale.
        "MINIKAFKA_TEST_TIMEOUT": "120s",  # Processes start slowly under Wine on a busy machine.
        "PYTHONPATH": f"Z:{PROJECT}/tests",
        "PYTHONPYCACHEPREFIX": f"Z:{HOME}/bytecode",
    }
