"""The entry point for `python -m minikafka.scripts NAME ARGUMENTS`. The launcher scripts that
`minikafka scripts` writes, such as `kafka-topics.sh`, run this command.
"""

import gc
import sys

from minikafka.runtime.pypy import IS_PYPY
from minikafka.scripts.main import main

if __name__ == "__main__":
    if IS_PYPY:
        sys.exit(main(sys.argv[1:]))
    # Imports take most of a call's time and create little garbage, so collect less often.
    gc.set_threshold(100_000)
    status = main(sys.argv[1:])
    gc.freeze()  # This spares the interpreter a collection of all modules at exit.
    sys.exit(status)
