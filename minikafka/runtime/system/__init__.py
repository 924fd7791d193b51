"""The system calls that differ between operating systems (ADR 59).

`posix` and `windows` define the same names, and `posix` documents them. Import those names from
this package. mypy checks every use against both modules.
"""

import sys

if sys.platform == "win32":
    from minikafka.runtime.system.windows import *  # noqa: F403  # The module is the interface.
else:
    from minikafka.runtime.system.posix import *  # noqa: F403  # As above.
