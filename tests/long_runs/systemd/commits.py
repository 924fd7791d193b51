"""The two versions that the machines install: the latest release, and the last commit."""

import re
import subprocess

from harness.guides import blocks
from harness.project_files import ROOT

CHECKOUT = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True).strip()
(RELEASE,) = re.findall(r"release=(\w+)", next(blocks("operating/README.md", "The software")).text)


def released(path: str) -> str:
    """Return the text that a file of the project has in the latest release."""
    return subprocess.check_output(["git", "show", f"{RELEASE}:{path}"], cwd=ROOT, text=True)
