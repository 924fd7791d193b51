"""What a node needs in order to run on PyPy (docs/design/platforms.md#pypy)."""

import sys
from typing import Final

IS_PYPY: Final = sys.implementation.name == "pypy"
