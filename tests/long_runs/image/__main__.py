"""Builds the image and runs the checks against it. Further arguments are passed to pytest.

It needs root on Debian or Ubuntu and micromamba, and installs the other tools with apt-get. The
checks run in a network namespace that has only a loopback interface, so that they can contact
nothing else. They start the public compose files and Testcontainers' commands in bubblewrap, with
bind mounts as volumes, and test upgrades from an image that ignored the mounts.

`make image` takes 10 minutes, and needs no Docker. docs/reference/image.md#what-was-tested says
what it covers.
"""

import os
import subprocess
import sys
from pathlib import Path

from long_runs.image import building

ADDED_BYTES_MAX = 150_000_000


def main() -> int:
    if sys.platform != "linux" or os.geteuid() != 0:
        sys.exit("make image needs root on Linux, for namespaces and mounts")
    building.install_tools()
    building.build_base()
    building.build_released_image()
    building.build_image()
    added = building.size_bytes(building.IMAGE) - building.size_bytes(building.BASE)
    sys.stdout.write(f"The image adds {added / 1e6:.0f} MB to its base.\n")
    sys.stdout.flush()
    checks = [str(Path(__file__).with_name(name)) for name in ("checks.py", "volume_checks.py")]
    pytest = [sys.executable, "-m", "pytest", "--quiet", "-s", *checks, *sys.argv[1:]]
    status = subprocess.call(["unshare", "--net", "--mount", *pytest])
    return status or int(added >= ADDED_BYTES_MAX)


if __name__ == "__main__":
    sys.exit(main())
