"""Runs the SDK's tests on the Python versions of this machine, with each kind of event loop.

    PYTHONPATH=tests python -m long_runs.sdk_pythons [--all] [PYTHON ...]

By default, the quick tests run on the oldest and the newest Python, except with the interpreter and
the loop of `make test-all`. With --all, all SDK tests run on every Python.
The virtual environments are cached in .venv/pythons.
"""

import argparse
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.installer import install

ROOT = Path(__file__).parents[2]
CONSTRAINTS = ROOT / "tests/constraints.txt"
OLDEST_SUPPORTED = (3, 11)
QUICK_TESTS = (
    "tests/unit/runtime/test_tasks.py",
    "tests/unit/runtime/test_thread_future.py",
    "tests/cluster/sdk/test_sdk_asyncio.py",
    "tests/cluster/sdk/test_sdk_dead_letters.py",
    "tests/cluster/sdk/test_sdk_observability.py",
    "tests/cluster/sdk/test_sdk_producer_promises.py",
    "tests/cluster/sdk/test_sdk_service.py",
)
ALL_TESTS = (
    "tests/unit/client",
    "tests/cluster/sdk/test_sdk_*.py",
    "tests/simulation/sdk/consumer",
)
# Only these packages are installed, because the whole `test` extra is large.
QUICK_PACKAGES = ("pytest", "pytest-asyncio", "pytest-timeout", "opentelemetry-sdk")
HARNESS_PACKAGES = ("aiokafka", "confluent-kafka", "kafka-python")

Version = tuple[int, int]


def candidates() -> Iterator[Path]:
    """Yield the running interpreter, those on PATH, and those of pyenv, uv, mise, asdf
    and conda.
    """
    yield Path(sys.executable)
    for folder in os.get_exec_path():
        named = Path(folder).glob("python3*")
        yield from (each for each in named if re.fullmatch(r"python3(\.\d+)?", each.name))
    for variable, default, pattern in (
        ("PYENV_ROOT", "~/.pyenv", "versions/3.*"),
        ("UV_PYTHON_INSTALL_DIR", "~/.local/share/uv/python", "cpython-3.*"),
        ("MISE_DATA_DIR", "~/.local/share/mise", "installs/python/3.*"),
        ("ASDF_DATA_DIR", "~/.asdf", "installs/python/3.*"),
        ("MAMBA_ROOT_PREFIX", "~/.conda", "envs/*"),
    ):
        root = Path(os.environ.get(variable, default)).expanduser()
        yield from sorted(root.glob(f"{pattern}/bin/python3"), reverse=True)


def version_of(python: Path) -> Version | None:
    """Return an interpreter's version, or None if it does not start or may lack binary wheels."""
    program = (
        "import sys; print(sys.implementation.name, *sys.version_info[:4], 't' in sys.abiflags)"
    )
    try:
        said = subprocess.run([python, "-Sc", program], capture_output=True, text=True, timeout=30)
    except OSError:  # This happens for a dangling symlink.
        return None
    match = re.fullmatch(r"cpython (\d+) (\d+) \d+ final False\n", said.stdout)
    return None if match is None else (int(match[1]), int(match[2]))


def find_pythons(paths: list[Path]) -> dict[Version, Path]:
    """Return the first interpreter of each supported version, oldest version first."""
    found: dict[Version, Path] = {}
    for path in dict.fromkeys(paths):
        if (version := version_of(path)) is not None and version >= OLDEST_SUPPORTED:
            found.setdefault(version, path)
    return dict(sorted(found.items()))


def environment(version: Version, python: Path, everything: bool) -> Path:
    """Return the Python of an environment with the test packages.

    The environment is rebuilt when pyproject.toml or the recorded versions have changed.
    """
    if python == Path(sys.executable):
        return python
    folder = ROOT / ".venv/pythons" / f"{version[0]}.{version[1]}"
    made, stamp = folder / "bin/python", folder / (".all" if everything else ".quick")
    changed_s = max(path.stat().st_mtime for path in (ROOT / "pyproject.toml", CONSTRAINTS))
    if not stamp.exists() or stamp.stat().st_mtime < changed_s:
        subprocess.run([python, "-m", "venv", "--clear", "--without-pip", folder], check=True)
        few = [".", *QUICK_PACKAGES, *HARNESS_PACKAGES]
        packages = [".[test]"] if everything else few
        if not install(["--editable", *packages], str(made)):
            raise RuntimeError(f"The packages for {python} could not be installed.")
        stamp.touch()
    return made


def loops_of(version: Version, python: Path, is_default: bool) -> list[str]:
    """Return the event loops to try. The default run leaves out what `make test-all` covers."""
    is_covered = is_default and python == Path(sys.executable)
    wanted = {"asyncio": not is_covered, "uvloop": True, "eager": version >= (3, 12)}
    return [loop for loop, is_wanted in wanted.items() if is_wanted]


def passes(version: Version, python: Path, everything: bool, is_default: bool) -> bool:
    """Run the tests on each event loop. Print one line per loop, or pytest's output on failure."""
    loops = loops_of(version, python, is_default)
    python = environment(version, python, everything)
    patterns = ALL_TESTS if everything else QUICK_TESTS
    tests = [path for pattern in patterns for path in sorted(ROOT.glob(pattern))]
    pytest = [str(python), "-m", "pytest", "-q", "-pno:anyio", "-pno:cacheprovider"]

    def on(loop: str) -> bool:
        done = subprocess.run(
            [*pytest, "-pharness.loops", f"--loop={loop}", *tests],
            cwd=ROOT,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        said = done.stdout if done.returncode else done.stdout.splitlines()[-1]
        sys.stdout.write(f"Python {version[0]}.{version[1]}, {loop}: {said}\n")
        return done.returncode == 0

    with ThreadPoolExecutor(len(loops)) as pool:  # The tests mostly wait.
        return all(list(pool.map(on, loops)))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--all", action="store_true", help="run all SDK tests on every Python")
    parser.add_argument(
        "pythons", nargs="*", type=Path, help="the interpreters to use (default: those found)"
    )
    asked, began = parser.parse_args(), time.monotonic()
    found = find_pythons(asked.pythons or list(candidates()))
    if not found or len(found) < len(asked.pythons):
        parser.error("each PYTHON must be a different final release of CPython, 3.11 or newer")
    if is_default := not (asked.all or asked.pythons):
        found = {version: found[version] for version in (min(found), max(found))}
    with ThreadPoolExecutor(1 if asked.all else 2) as pool:
        results = list(pool.map(lambda each: passes(*each, asked.all, is_default), found.items()))
    sys.stdout.write(
        f"{sum(results)} of {len(results)} passed in {time.monotonic() - began:.0f} s\n"
    )
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
