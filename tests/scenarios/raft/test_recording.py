"""`pytest --record` fills in and corrects the output of a transcript."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).parent


def test_only_the_option_rewrites_a_transcript(tmp_path):
    def run_pytest(*options):
        variables = {"PYTHONPATH": str(HERE.parents[1]), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        command = [sys.executable, "-m", "pytest", "-k", "draft", *options]
        return subprocess.run(
            command, cwd=tmp_path, env=os.environ | variables, capture_output=True, text=True
        )

    shutil.copy(HERE.parent / "conftest.py", tmp_path)
    shutil.copy(HERE / "test_raft_transcripts.py", tmp_path)
    right = (HERE / "sole_voter_first_start.txt").read_text()
    commands = [line for line in right.splitlines() if not line or line[0] in "#>"]
    draft = "\n".join([*commands, "an outdated line\n"])
    (path := tmp_path / "draft.txt").write_text(draft)

    failed = run_pytest("-vv")
    assert (failed.returncode, path.read_text()) == (1, draft)
    assert "- an outdated line" in failed.stdout
    assert run_pytest("--record").returncode == 0
    assert path.read_text() == right
