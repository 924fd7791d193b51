"""The entry point for `python -m minikafka.scripts NAME ARGUMENTS`. The launcher scripts that
`minikafka scripts` writes, such as `kafka-topics.sh`, run this command.
"""

import sys

from minikafka.runtime.garbage import run_short_command
from minikafka.scripts.main import main

if __name__ == "__main__":
    sys.exit(run_short_command(lambda: main(sys.argv[1:])))
