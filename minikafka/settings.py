"""`python -m minikafka.settings` prints docs/reference/configuration.md.

The settings are declared in `minikafka.server.settings`.
"""

import sys

from minikafka.server.settings.document import configuration_document

if __name__ == "__main__":
    sys.stdout.write(configuration_document())
