"""The property tests get the same examples in every normal run, and new ones in a search."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

from harness.environment import normalized

ROOT = Path(__file__).parents[2]
RECORDING_TESTS = """
import os
import pytest
from hypothesis import given, strategies

if "CI" in os.environ:
    import minikafka.server.settings.broker  # Another worker has imported other literals.

@given(strategies.integers(), strategies.text())
def test_drawn(number, text):
    print("drawn", number, ascii(text))

@pytest.mark.parametrize("seed", [7])
def test_seeded(seed):
    print("seeded", seed)

def test_plain():
    print("plain")
"""


def run_pytest(root, *arguments, **variables):
    plugins = ["-p_hypothesis_pytestplugin", "-pharness.examples"]
    return subprocess.run(
        [sys.executable, "-m", "pytest", "-qqs", *plugins, *arguments],
        cwd=root,
        env=os.environ
        | {"PYTHONPATH": str(ROOT / "tests"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        | variables,
        capture_output=True,
        text=True,
    )


def examples(root, *arguments, **variables):
    done = run_pytest(root, *arguments, **variables)
    assert done.returncode == 0, done.stdout + done.stderr
    lines = [line.lstrip(".") for line in done.stdout.splitlines()]
    return [
        [line for line in lines if line.startswith(kind)] for kind in ("drawn", "seed", "plain")
    ]


def test_only_a_search_changes_the_examples(tmp_path):
    (tmp_path / "tests/property").mkdir(parents=True)
    (tmp_path / "tests/property/test_recording.py").write_text(RECORDING_TESTS)
    (tmp_path / "pytest.ini").touch()
    drawn, seeded, plain = normal = examples(tmp_path)
    assert (len(drawn), seeded, plain) == (100, ["seeded 7"], ["plain"])
    assert examples(tmp_path, CI="true") == normal
    new_drawn, new_seeded, plain = examples(tmp_path, "--hypothesis-seed=1", CI="true")
    assert (len(new_drawn), len(new_seeded), plain) == (100, 1, [])
    assert new_drawn != drawn
    assert new_seeded != seeded


def test_a_failure_of_a_search_is_repeated_with_its_seed(tmp_path):
    (tmp_path / "tests/property").mkdir(parents=True)
    failing = RECORDING_TESTS.replace('print("seeded", seed)', "assert seed == 7")
    (tmp_path / "tests/property/test_recording.py").write_text(failing)
    (tmp_path / "pytest.ini").touch()
    output = run_pytest(tmp_path, "-pharness.failures", "--hypothesis-seed=1").stdout
    (command,) = [line for line in output.splitlines() if line.startswith("REPEAT:")]
    assert run_pytest(tmp_path, *shlex.split(command.partition(" -m pytest ")[2])).returncode == 1


def test_the_variables_of_a_user_do_not_reach_the_tests():
    kept = {"PATH": "/bin", "KAFKA_HOME": "/kafka", "http_proxy": "http://proxy.example"}
    removed = {"KAFKA_NODE_ID": "9", "CI": "1", "LC_ALL": "de_DE", "FORCE_COLOR": "1"}
    removed |= {"JMX_PORT": "9999", "MINIKAFKA_IMAGE": "1", "TZ": "Asia/Tokyo"}
    removed |= {"MINIKAFKA_COMMAND_CONFIG": "production.properties"}
    assert normalized(kept | removed) == normalized(kept)
    assert normalized(kept).items() >= kept.items()
    assert normalized({"NO_PROXY": ".example"})["no_proxy"] == ".example,localhost,127.0.0.1,::1"
