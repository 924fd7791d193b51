"""What a node needs in order to run on PyPy (docs/design/platforms.md#pypy).

PyPy has no uvloop wheels. An event loop of our own could save at most about a tenth on the orders
load, which is the selector loop's share without its reads and writes.
"""

import sys
from typing import Final

IS_PYPY: Final = sys.implementation.name == "pypy"
