"""The system calls that differ between operating systems (docs/design/platforms.md#windows).

The modules `posix` and `windows` implement the same interface, which is documented in `posix`.
Import the functions from this package, which selects the right module. mypy checks every use
against both modules.
"""

import sys

if sys.platform == "win32":
    from minikafka.runtime.system.windows import *  # noqa: F403  # The module is the interface.
else:
    from minikafka.runtime.system.posix import *  # noqa: F403  # As above.
