"""Words the error with which a node exits."""

from pathlib import PurePath
from traceback import walk_tb
from types import NoneType

from minikafka.protocol.errors import KafkaError
from minikafka.server.raft_runtime.storage import StorageError

_EXPECTED = (OSError, StorageError, KafkaError, NoneType)


def describe_fatal(error: BaseException | None) -> str:
    """Return one line about an error. For an unexpected one, it names the type and the place."""
    if isinstance(error, OSError) and not isinstance(error.__cause__, _EXPECTED):
        error = error.__cause__  # It has failed a log or a directory.
    if isinstance(error, _EXPECTED):
        return str(error)
    places = [
        f" in {frame.f_code.co_qualname} ({PurePath(frame.f_code.co_filename).name}:{line})"
        for frame, line in walk_tb(error.__traceback__)
        if frame.f_globals.get("__name__", "").startswith("minikafka.")
    ]
    return f"unexpected {error!r}{places[-1] if places else ''}"
