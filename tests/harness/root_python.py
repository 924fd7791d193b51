"""Adds Python 3.15 to a root file system of Debian 12, whose own Python is too old."""

import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

_PREFIX: Final = "opt/python3.15"


def add_python(root: Path) -> None:
    """Install conda-forge's build as `/usr/local/bin/python3.15` in `root`, unless it is there."""
    command = root / "usr/local/bin/python3.15"
    if command.is_symlink():
        return
    if not shutil.which("micromamba"):
        sys.exit("this run needs micromamba on the PATH, to download Python 3.15 from conda-forge")
    shutil.rmtree(root / _PREFIX, ignore_errors=True)
    source = ["--override-channels", "--channel=conda-forge", "python=3.15"]
    # Hard links would share their owner with micromamba's cache.
    target = [f"--prefix={root / _PREFIX}", f"--relocate-prefix=/{_PREFIX}", "--always-copy"]
    subprocess.run(["micromamba", "create", "--yes", "--quiet", *target, *source], check=True)
    command.symlink_to(f"/{_PREFIX}/bin/python3.15")
