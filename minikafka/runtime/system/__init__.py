"""The system calls that differ between operating systems (docs/design/platforms.md#windows).

The modules `posix` and `windows` implement the same interface, which is documented in `posix`.
Import the functions from this package, which selects the right module. mypy checks every use
against both modules.
"""

import sys
from typing import Final

if sys.platform == "win32":
    from minikafka.runtime.system.windows import *  # noqa: F403  # The module is the interface.
else:
    from minikafka.runtime.system.posix import *  # noqa: F403  # As above.

IS_WINDOWS: Final = sys.platform == "win32"
"""Only for code that must allow for a library which behaves differently on Windows."""
