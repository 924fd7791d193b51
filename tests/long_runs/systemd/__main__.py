"""Builds the machines' system and runs the scenarios. Further arguments are passed to pytest.

It needs root on Debian or Ubuntu, and installs the missing tools with apt-get. The scenarios run
in namespaces of their own, so they can contact nothing else, and no machine outlives them.
"""

import os
import sys
from pathlib import Path

from long_runs.systemd import image


def main() -> None:
    if sys.platform != "linux" or os.geteuid() != 0:
        sys.exit("make systemd needs root on Linux, for namespaces and mounts")
    os.umask(0o022)  # The machines' users must be able to read what the host writes.
    image.install_tools()
    image.build_system()
    image.gather_software()
    scenarios = [Path(__file__).with_name(name) for name in ("one_node.py", "secured_cluster.py")]
    pytest = [sys.executable, "-m", "pytest", "--verbose", "--timeout=3600"]
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    # After Ctrl-C, a waiting parent would kill pytest before it has removed the machines' disks.
    os.execvp(unshare[0], [*unshare, *pytest, *map(str, scenarios), *sys.argv[1:]])


if __name__ == "__main__":
    main()
