"""Runs the documented examples in a fresh environment with the wheel and minimal dependencies.

PYTHONPATH=tests python -m long_runs.kit.installations
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from testing.projects import ASYNC, CLIENTS, PLAIN, ROOT, Project, documented_files

DJANGO_SETTINGS = (
    'TEST_RUNNER = "runner.KafkaRunner"\nKAFKA_BOOTSTRAP_SERVERS = "nowhere.invalid:1"'
)
DJANGO_TESTS = """
from django.conf import settings
from django.test import SimpleTestCase
from minikafka_client.blocking import Producer

class Orders(SimpleTestCase):
    def test_a_record_is_stored(self):
        with Producer(settings.KAFKA_BOOTSTRAP_SERVERS) as producer:
            self.assertEqual(producer.send(type(self).__name__, b"tea").offset, 0)

class Payments(Orders):
    pass
"""


def check(wheel: Path, directory: Path) -> None:
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", directory / ".venv"], check=True)
    project = Project(directory, str(directory / ".venv/bin/python"))

    def pip(*words: str) -> None:
        project.run(sys.executable, "-m", "pip", "--python", project.python, *words)

    def pytest(*words: str) -> None:
        result = project.run("pytest", "-q", *words).splitlines()[-1]
        assert "skipped" not in result
        assert project.leftovers() == []
        sys.stdout.write(f"{' '.join(words)}: {result}\n")

    def marked(marker: str) -> str:
        source = (directory / "test_async.py").read_text()
        return project.write(f"test_{marker}.py", f"import pytest\n@pytest.mark.{marker}\n{source}")

    pip("install", str(wheel))
    # The plugin loads into every run of pytest, and this is the oldest that Python 3.15 can run.
    pip("install", "pytest==7.3.2")
    pytest(project.write("test_unrelated.py", "def test_it(): pass"))
    pip("install", "--upgrade", "pytest")
    pytest("-Werror", *PLAIN, "test_billing.py")
    imported_first = "import minikafka_client, pytest; raise SystemExit(pytest.main())"
    project.run(project.python, "-c", imported_first, "-Werror", "test_first.py")
    pip("install", "--no-compile", "anyio", "trio")
    pytest(marked("anyio"))
    pip("install", "pytest-asyncio")
    pytest("-pno:anyio", "--asyncio-mode=auto", *ASYNC)
    pytest("-pno:anyio", "--asyncio-mode=strict", marked("asyncio"))
    for example, package in CLIENTS.items():
        pip("install", "--no-compile", package)
        pytest(example)
    pip("install", "--no-compile", "fastapi", "httpx2")
    pip("install", "--no-compile", "django")
    project.write("settings.py", DJANGO_SETTINGS)
    project.write("shop.py", DJANGO_TESTS)
    for processes in (1, 2):
        words = ("test", "shop", "--settings=settings", f"--parallel={processes}")
        assert "Ran 2 tests" in project.run(project.python, "-m", "django", *words)
        assert project.leftovers() == []
        sys.stdout.write(f"django {' '.join(words)}: passed\n")
    (directory / "pytest.ini").unlink()  # It would take precedence.
    project.write("pyproject.toml", documented_files()["pyproject.toml"])
    pytest("test_app.py")


def main() -> None:
    with tempfile.TemporaryDirectory() as scratch:
        build = [sys.executable, "-m", "pip", "wheel", "-q", "--no-deps", "-w", scratch, str(ROOT)]
        subprocess.run(build, check=True)
        check(next(Path(scratch).glob("*.whl")), Path(tempfile.mkdtemp(dir=scratch)))


if __name__ == "__main__":
    main()
