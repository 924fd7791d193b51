"""Provides the data that was recorded from Apache Kafka. `vectors/README.md` describes it."""

import atexit
import shutil
import tarfile
from functools import cache
from pathlib import Path
from tempfile import mkdtemp

VECTORS = Path(__file__).with_name("vectors")


def unpack(name: str, directory: Path) -> None:
    """Unpack one of the archives in `vectors` into `directory`."""
    with tarfile.open(VECTORS / name) as archive:
        archive.extractall(directory)


@cache
def golden_logs() -> Path:
    """Return a directory with Kafka's logs and their dumps, which tests must not modify.

    This is not a fixture, because the tests take their parameters from these files.
    """
    # A TemporaryDirectory would delete the files when a forked child drops its exit handlers.
    path = Path(mkdtemp(prefix="golden-logs-")).resolve()
    atexit.register(shutil.rmtree, path)
    unpack("logs-4.3.tar.gz", path)
    return path
