"""Gives the tests the same environment variables for every user and in CI."""

import re
from collections.abc import Mapping

_REMOVED = re.compile(
    # These configure a node, a command or the SDK. Only the harness reads KAFKA_HOME.
    r"KAFKA_(?!HOME$).*|CLUSTER_ID|MINIKAFKA_(BOOTSTRAP_SERVER|CONSOLE_TOKEN|SCHEMA_REGISTRY)"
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
    kept = {name: value for name, value in environ.items() if not _REMOVED.fullmatch(name)}
    kept["LANG"] = "C.UTF-8"  # Where this locale is missing, Python still uses UTF-8.
    # The proxies stay, because the tests with third-party clients download packages.
    bypassed = environ.get("no_proxy") or environ.get("NO_PROXY")
    kept["no_proxy"] = kept["NO_PROXY"] = f"{bypassed},{_LOOPBACK}" if bypassed else _LOOPBACK
    return kept
