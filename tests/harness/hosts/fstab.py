"""Gives a node an /etc/fstab of its own, in a private mount namespace."""

import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

_UNSHARE = ["unshare", "--map-root-user", "--mount"]


def with_fstab(file: Path, *mounts: str) -> list[str]:
    """Return a command prefix that puts `file` in place of /etc/fstab, and runs `mount` with each
    of the given arguments. Skip the test if the machine does not allow that.
    """
    steps = [f"mount {each}" for each in (f"--bind {shlex.quote(str(file))} /etc/fstab", *mounts)]
    probe = [*_UNSHARE, "sh", "-c", steps[0]]
    if not shutil.which("unshare") or subprocess.run(probe, check=False).returncode:
        pytest.skip("this machine allows no private mount namespace")
    return [*_UNSHARE, "sh", "-c", " && ".join([*steps, 'exec "$@"']), "-"]
