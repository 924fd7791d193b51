"""`python -m minikafka.broker` runs a node, as the `minikafka-broker` command does.

The code of a node is in `minikafka.server`.
"""

import sys

from minikafka.server.node.main import main

if __name__ == "__main__":
    sys.exit(main())
