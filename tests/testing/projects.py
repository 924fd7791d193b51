"""Simulates a user's project: writes the documented examples, runs pytest, and finds leftovers."""

import os
import re
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

ROOT = Path(__file__).parents[2]
PLAIN = (
    "test_first.py",
    "test_choosing.py",
    "test_without_fixtures.py",
    "test_time.py",
    "test_snapshots.py",
    "test_process.py",
)
ASYNC = ("test_async.py", "test_queue.py")
CLIENTS = {
    "test_aiokafka.py": "aiokafka",
    "test_confluent_kafka.py": "confluent-kafka",
    "test_kafka_python.py": "kafka-python",
    "test_faststream.py": "faststream[kafka]",
}


def examples() -> dict[str, str]:
    """Return the example programs of the docs, keyed by the file name in their first line."""
    text = "".join(page.read_text("utf-8") for page in sorted(ROOT.glob("docs/testing/*.md")))
    return dict(re.findall(r"```(?:python|java)\n(?:#|//) (\S+)\n(.*?)```", text, re.DOTALL))


def recipe(name: str) -> str:
    """Return a file from the docs that is not written to every project."""
    text = (ROOT / "docs/testing/README.md").read_text("utf-8")
    return re.findall(rf"```(?:py|ini)\n# {name}\n(.*?)```", text, re.DOTALL)[0]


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
