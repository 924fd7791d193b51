"""Builds the machines' system and runs the scenarios. Further arguments are passed to pytest.

It needs root on Debian or Ubuntu, and installs the missing tools with apt-get. The scenarios run
in namespaces of their own, so they can contact nothing else, and no machine outlives them.

The machines are Debian 12 containers. One node is backed up and restored, waits for a late disk,
logs with priorities, and grows to three. The cluster of docs/operating/cluster.md must lose no
acknowledged record while it is upgraded from the latest release, whose SDK writes the records,
while it is rebooted, and while its nodes are killed and replaced.

`make systemd` takes 20 minutes, and `ARGS='-k late_disk'` selects scenarios. Commit first, because
pip installs the last commit. The run also needs control groups of version 2, `micromamba` and a
package index, and keeps the machines' system in `~/.cache/minikafka-systemd`.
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
