"""What holds for all clusters and clients of this process: set by pytest's flags, or by variables
of the environment."""

from __future__ import annotations

import os
from typing import Final


class Defaults:
    """`timeout` is a duration's text, empty unless given. `whole_log` is for clusters to come."""

    def __init__(self) -> None:
        self.timeout = os.environ.get("MINIKAFKA_TEST_TIMEOUT", "")
        self.whole_log = os.environ.get("MINIKAFKA_TEST_LOG", "") not in ("", "0")


DEFAULTS: Final = Defaults()
