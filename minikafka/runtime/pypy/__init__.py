"""What a node needs in order to run on PyPy (ADR 80)."""

import sys
from typing import Final

IS_PYPY: Final = sys.implementation.name == "pypy"
