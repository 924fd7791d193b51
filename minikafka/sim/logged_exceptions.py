"""Makes a scenario fail when a broker logs an exception and continues.

A broker catches the exceptions of its requests and tasks. Since clients retry and nodes restart, a
bug that raises an exception there would otherwise go unnoticed.
"""

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager


class _Reporter(logging.Handler):
    def __init__(self, report: Callable[[str], None]) -> None:
        super().__init__(logging.ERROR)
        self._report = report

    def emit(self, record: logging.LogRecord) -> None:
        error = record.exc_info[1] if record.exc_info else None
        if isinstance(error, Exception) and not isinstance(error, OSError):
            self._report(f"{record.getMessage()}: {error!r}")


@contextmanager
def report_logged_exceptions(report: Callable[[str], None]) -> Iterator[None]:
    """Call `report` for each exception that minikafka logs inside the `with` block.

    `OSError` is ignored, because injected faults cause it. Logging at level ERROR must be enabled.
    """
    logger, handler = logging.getLogger("minikafka"), _Reporter(report)
    logger.addHandler(handler)
    try:
        yield
    finally:
        logger.removeHandler(handler)
