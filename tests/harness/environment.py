"""Gives the tests the same environment variables for every user and in CI."""

import re
from collections.abc import Mapping

from minikafka.server.settings.environment import is_image_variable

_REMOVED = re.compile(
    # These configure a node, a command or the SDK, as do the variables of Kafka's images.
    r"MINIKAFKA_(BOOTSTRAP_SERVER|COMMAND_CONFIG|CONSOLE_TOKEN|IMAGE|SCHEMA_REGISTRY|TEST_LOG)"
    r"|NOTIFY_SOCKET|WATCHDOG_.*|JOURNAL_STREAM|OTEL_.*"
    # These change the output that the tests read from commands and from nested runs of pytest.
    r"|CI|BUILD_NUMBER|COLUMNS|LINES|(FORCE|NO|CLI)_?COLOR.*|PY(THON)?_COLORS|PYTEST_ADDOPTS"
    r"|LANG|LANGUAGE|LC_.*|BASH_ENV|CDPATH"
    # These change what Python does or prints.
    r"|PYTHON(ASYNCIODEBUG|DEVMODE|IOENCODING|OPTIMIZE|SAFEPATH|UNBUFFERED|UTF8|WARNINGS)"
)
_LOOPBACK = "localhost,127.0.0.1,::1"


def normalized(environ: Mapping[str, str]) -> dict[str, str]:
    """Return `environ` without the variables that could change the result of a test."""
    kept = {name: value for name, value in environ.items() if not _is_removed(name)}
    kept["LANG"] = "C.UTF-8"  # Where this locale is missing, Python still uses UTF-8.
    kept["TZ"] = "UTC"
    # The proxies stay, because the tests with third-party clients download packages.
    bypassed = environ.get("no_proxy") or environ.get("NO_PROXY")
    kept["no_proxy"] = kept["NO_PROXY"] = f"{bypassed},{_LOOPBACK}" if bypassed else _LOOPBACK
    return kept


def _is_removed(name: str) -> bool:
    if name == "KAFKA_HOME":  # Only the harness reads it.
        return False
    return is_image_variable(name) or _REMOVED.fullmatch(name) is not None
