"""CRC-32C (Castagnoli), the checksum of record batches and producer snapshots.

The `crc32c` package asks `importlib.metadata` for its own version when it is imported, and that
would add more than a tenth to a broker's start (ADR 16). So its extension module is loaded
directly, and the package only where that fails.

The checksum takes 1.0 µs per 16 KiB and 50 µs per MiB, so nothing is gained by a thread.
"""

from importlib.machinery import PathFinder
from importlib.util import module_from_spec
from typing import Protocol, cast

from minikafka.protocol.types import Buffer


class Crc32c(Protocol):
    """`crc32c(data, crc)`: the checksum of `data`, continuing from `crc`."""

    def __call__(self, data: Buffer, crc: int = 0, /) -> int: ...


def load_extension() -> Crc32c | None:
    """The function of the extension module, without its package; None if it is not where it used
    to be.
    """
    package = PathFinder.find_spec("crc32c")
    if package is None or not package.submodule_search_locations:
        return None
    spec = PathFinder.find_spec("crc32c._crc32c", package.submodule_search_locations)
    if spec is None or spec.loader is None:
        return None
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return cast(Crc32c, module.crc32c)


def load_package() -> Crc32c:
    """The function of the package, imported as usual."""
    from crc32c import crc32c as packaged

    return cast(Crc32c, packaged)


crc32c: Crc32c = load_extension() or load_package()
