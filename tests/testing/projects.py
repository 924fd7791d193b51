"""Simulates a user's project: writes the documented examples, runs pytest, and finds leftovers."""

import os
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness import guides

ROOT = Path(__file__).parents[2]
RECIPES = ROOT / "docs/testing/recipes.md"
"""Its files form projects in other languages."""
PAGES = (
    *sorted(set(ROOT.glob("docs/testing/*.md")) - {RECIPES}),
    "reference/test-kit.md",
    "reference/api/testing.md",
)
CONFIGURATION = ("conftest.py", "pyproject.toml", "pytest.ini")
"""The documented files that would affect every test of a project."""
PLAIN = (
    "test_first.py",
    "test_failover.py",
    "test_retry.py",
    "test_time.py",
    "test_api.py",
    "test_choosing.py",
    "test_without_fixtures.py",
    "test_snapshots.py",
    "test_process.py",
)
ASYNC = ("test_async.py", "test_service.py", "test_queue.py")
CLIENTS = {
    "test_aiokafka.py": "aiokafka",
    "test_confluent_kafka.py": "confluent-kafka",
    "test_kafka_python.py": "kafka-python",
    "test_faststream.py": "faststream[kafka]",
}


def documented_files() -> dict[str, str]:
    """Return the files that the test kit's pages show, by the name in their first line."""
    return {name: text for page in PAGES for name, text in guides.files(page).items()}


def examples() -> dict[str, str]:
    """Return the documented files that are written to every project."""
    return {name: text for name, text in documented_files().items() if name not in CONFIGURATION}


def reader(directory: Path, bootstrap: str = "localhost:9092", **options: Any) -> guides.Reader:
    """Return a reader of the guides whose pytest loads no plugin but minikafka's."""
    env = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_PLUGINS": "minikafka.testing.plugin"}
    return guides.Reader(directory, bootstrap, env=env, **options)


def follow_recipe(directory: Path, heading: str, **variables: str) -> None:
    """Run a recipe as the guide writes it. The caller provides its libraries."""
    env = {"MINIKAFKA_TEST_TIMEOUT": "2m", **variables}
    with guides.Reader(directory, "localhost:9092", env=env, timeout_s=540) as person:
        person.follow(RECIPES, heading, skip=("go mod", "npm install"))


class Project:
    """A directory with all examples. Its processes are identified by their working directory."""

    def __init__(self, directory: Path, python: str = sys.executable) -> None:
        self.directory = directory
        self.python = python
        self.temporary = directory / "tmp"
        self.temporary.mkdir()
        self.environment = {
            **{key: value for key, value in os.environ.items() if not key.startswith("PYTEST")},
            "TMPDIR": str(self.temporary),
            "PATH": f"{Path(python).parent}{os.pathsep}{os.environ['PATH']}",
            "PYTHONPATH": f"{ROOT}{os.pathsep}{ROOT}/clients" if python == sys.executable else "",
        }
        self.write("pytest.ini", "[pytest]\n")
        for name, source in examples().items():
            self.write(name, source)

    def write(self, name: str, source: str) -> str:
        (self.directory / name).write_text(source, "utf-8")
        return name

    def start(self, *command: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            command,
            cwd=self.directory,
            env=self.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )

    def run(self, *command: str, code: int = 0) -> str:
        with self.start(*command) as process:
            try:
                output = process.communicate(timeout=300)[0]
            finally:
                process.kill()
        assert process.returncode == code, output
        return output

    def pytest(self, *words: str) -> list[str]:
        """Return a pytest command that loads only minikafka's plugin and those in `words`."""
        self.environment["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
        return [self.python, "-m", "pytest", "-q", "-p", "minikafka.testing.plugin", *words]

    def pids(self) -> list[int]:
        """Return the project's processes on Linux. `tests/platforms` covers the other systems."""
        found = []
        for path in Path("/proc").glob("[0-9]*") if sys.platform == "linux" else ():
            with suppress(OSError):  # it has ended, or is another user's
                if (path / "cwd").readlink() == self.directory:
                    found.append(int(path.name))
        return found

    def leftovers(self) -> list[object]:
        return [*self.pids(), *self.temporary.glob("minikafka*")]
