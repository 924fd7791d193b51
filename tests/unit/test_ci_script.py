"""Runs `.ci/run` with a Makefile whose targets only record that they ran, or fail."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
STAGES = {
    "gate": ["docs", "check", "test", "test-rest"],
    "deep": ["test-slow", "sdk-loops"],
    "foreign": ["foreign", "other-clients", "sdk-on-kafka", "browser"],
}
STEPS = [step for steps in STAGES.values() for step in steps]
MAKEFILE = f"""
venv {" ".join(STEPS)}:
\t@echo $@ >> ran
\t@if [ $@ = "$(PLANTED)" ]; then echo 'REPEAT: pytest $@.py'; exit 1; fi
\t@if [ "kill $@" = "$(PLANTED)" ]; then kill -9 $$(ps -o ppid= -p $$PPID); fi
other-clients sdk-on-kafka: foreign
browser: docs
"""

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the script needs bash and make")


def run(project, *stages, planted=""):
    """Return the exit status, the targets that ran, the results in the summary, and the output."""
    shutil.copytree(ROOT / ".ci", project / ".ci")
    (project / "Makefile").write_text(MAKEFILE)
    (project / "ran").touch()
    environment = {"PATH": os.environ["PATH"], "PLANTED": planted}
    command = ["bash", project / ".ci/run", *stages]
    done = subprocess.run(command, env=environment, capture_output=True, text=True)
    results = dict(re.findall(r"(?m)^(\S+) +\d+\.\d  (\w+) +make \1$", done.stdout))
    return done.returncode, sorted((project / "ran").read_text().split()), results, done.stdout


def test_the_steps_are_targets_of_the_real_makefile():
    assert {"venv", *STEPS} <= set(re.findall(r"(?m)^([a-z-]+):", (ROOT / "Makefile").read_text()))


@pytest.mark.parametrize("stage", STAGES)
def test_a_stage_runs_alone(tmp_path, stage):
    status, ran, results, _ = run(tmp_path, stage)
    assert (status, results) == (0, dict.fromkeys(["venv", *STAGES[stage]], "passed"))
    assert ran == sorted([*results, *["docs"] * (stage == "foreign")])


@pytest.mark.parametrize("planted", ["", *(step for step in STEPS if step != "foreign")])
def test_any_failure_fails_the_run_but_does_not_stop_it(tmp_path, planted):
    status, ran, results, output = run(tmp_path, planted=planted)
    assert (status, ran) == (bool(planted), sorted(["venv", *STEPS]))
    assert results == {step: "FAILED" if step == planted else "passed" for step in ran}
    assert (f"make {planted}\n    pytest {planted}.py\n" in output) == bool(planted)


def test_steps_whose_installation_failed_do_not_run(tmp_path):
    status, ran, results, _ = run(tmp_path, planted="foreign")
    skipped = {step for step, result in results.items() if result == "skipped"}
    assert (status, skipped) == (1, {"other-clients", "sdk-on-kafka"})
    assert set(ran) == {"venv", *STEPS} - skipped


@pytest.mark.skipif(not shutil.which("ps"), reason="it finds the step with ps")
def test_a_step_that_is_killed_in_the_background_fails_the_run(tmp_path):
    status, _, results, _ = run(tmp_path, "gate", planted="kill docs")
    assert (status, results["docs"], results["test"]) == (1, "KILLED", "passed")


def test_nothing_runs_without_the_environment(tmp_path):
    assert run(tmp_path, planted="venv")[:3] == (1, ["venv"], {"venv": "FAILED"})


def test_an_unknown_stage_is_a_usage_error(tmp_path):
    assert run(tmp_path, "gate", "dep")[:2] == (2, [])
