"""Protects lazy imports in a running process from a concurrent package upgrade.

To start faster, the broker imports some modules only when a request first needs them. By then,
`pip install -U` may have removed the files or replaced them with another version. After startup,
the process therefore copies every module that it has not imported yet into an unlinked temporary
file, and later imports the modules from there. Extension modules are kept open instead of being
copied.

Importing everything once the broker is idle would cost several megabytes of memory. A finder that
reads `.pyc` files without searching would save only 7 % of a start's instructions.

Four groups of modules each saved 10 to 13 % of those instructions on CPython 3.11: the handlers,
the group coordinator, the message classes and the package `crc32c`. Code that a single node without
ACLs does not need at startup counts as one more group, because no part of it saves a tenth by
itself. To measure a group, import it in `server/node/main.py`, and start a node on an empty
directory under `valgrind --tool=cachegrind --cache-sim=no`. Lazy imports also save 93 % of the CPU
time of `minikafka --help`, and 37 % of importing pytest with the plugin.

Simulated brokers and the test kit's make no copy. The first batch that needs a codec waits briefly
for its import. A replaced extension module is loaded through `/dev/fd`, which is tested only on
Linux, and still needs its package's shared libraries. A forked child that closes these descriptors
cannot perform late imports.

See docs/design/platforms.md#upgrading-a-running-process.
"""

import asyncio
import logging
import marshal
import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from importlib import import_module
from importlib.machinery import (
    EXTENSION_SUFFIXES,
    ExtensionFileLoader,
    ModuleSpec,
    SourceFileLoader,
)
from importlib.util import (
    MAGIC_NUMBER,
    cache_from_source,
    find_spec,
    source_hash,
    spec_from_file_location,
)
from struct import Struct
from types import CodeType, ModuleType
from typing import Any

from minikafka.runtime.disk.absence import is_directory
from minikafka.runtime.system import open_unnamed_file, pread, pwrite

_LOG = logging.getLogger("minikafka.imports")

_PIECE_S = 0.0005
"""The maximum time for which one step of copying the installed modules should block the event
loop.
"""
_PAUSE_S = 0.001
"""The pause between two steps of copying the installed modules.

A request takes several event loop iterations. The pause keeps the request from being delayed by a
copy step in each of those iterations.
"""

_SOURCE_SUFFIX = ".py"
_HEADER = Struct("<4s4xII")
"""The header of a `.pyc` file: magic number, empty flags, source mtime and size (PEP 552)."""
_UINT32 = 0xFFFFFFFF
# These are the prefixes of hash-based `.pyc` files (PEP 552).
_UNCHECKED_HASH = MAGIC_NUMBER + b"\x01\0\0\0"
_CHECKED_HASH = MAGIC_NUMBER + b"\x03\0\0\0"

_Kept = slice | bytes
"""The location of a saved module's code in the temporary file, or the code itself if it could not
be written to that file.
"""


def pin_modules(
    packages: Sequence[str], *, without: Sequence[str] = (), others: Sequence[str] = ()
) -> asyncio.Future[None]:
    """Save a copy of the modules of the given top-level packages, so that a package upgrade does
    not affect modules that this process has yet to import.

    `without` lists subpackages that are not copied, because this process never needs them. `others`
    lists modules that are imported instead of being copied. Packages that are not installed are
    skipped. The work runs in small steps on the event loop, and the returned future completes when
    the work has finished.
    """
    loop = asyncio.get_running_loop()
    finder = _PinnedFinder()
    sys.meta_path.insert(0, finder)
    steps = _steps(finder.pin, packages, without, others)
    done: asyncio.Future[None] = loop.create_future()

    def do_some() -> None:
        until_s = loop.time() + _PIECE_S
        try:
            for _ in steps:
                if loop.time() >= until_s:
                    loop.call_later(_PAUSE_S, do_some)
                    return
        except OSError as error:
            _LOG.warning(
                "cannot snapshot the installed modules; restart immediately after any upgrade: %s",
                error,
            )
        _LOG.debug("the modules are pinned, so an upgrade will not affect this process")
        done.set_result(None)

    loop.call_later(_PAUSE_S, do_some)
    return done


def _steps(
    pin: Callable[[str, str], None],
    packages: Sequence[str],
    without: Sequence[str],
    others: Sequence[str],
) -> Iterator[None]:
    for spec in filter(None, map(find_spec, packages)):
        # A location that is not a directory is a zip archive, which zipimport handles.
        for directory in filter(is_directory, spec.submodule_search_locations or ()):
            for name, path in _modules(spec.name, directory, without):
                if name not in sys.modules:
                    pin(name, path)
                    yield
    for name in others:
        with suppress(ImportError):  # The code that needs the module reports the error.
            import_module(name)
        yield


def _modules(package: str, directory: str, without: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield (module name, path) for each source file and extension module under a package."""
    with os.scandir(directory) as entries:
        found = [(entry.name, entry.is_dir()) for entry in entries]
    for name, is_folder in found:
        stem = name.partition(".")[0]
        module = package if stem == "__init__" else f"{package}.{stem}"
        if not is_folder:
            if name.removeprefix(stem) in (_SOURCE_SUFFIX, *EXTENSION_SUFFIXES):
                yield module, f"{directory}/{name}"
        elif name.isidentifier() and name != "__pycache__" and module not in without:
            yield from _modules(module, f"{directory}/{name}", without)


class _Archive:
    """Stores bytes in an unlinked temporary file, or in memory if that file cannot be created or
    written.
    """

    def __init__(self) -> None:
        self._descriptor = -1
        self._size = 0

    def add(self, content: bytes) -> _Kept:
        with suppress(OSError):  # The file system may be read-only or full.
            if self._descriptor < 0:
                self._descriptor = open_unnamed_file()
            if pwrite(self._descriptor, content, self._size) == len(content):
                start, self._size = self._size, self._size + len(content)
                return slice(start, self._size)
        return content

    def read(self, kept: _Kept) -> bytes:
        if isinstance(kept, bytes):
            return kept
        return pread(self._descriptor, kept.stop - kept.start, kept.start)


class _PinnedFinder:
    """An import finder for `sys.meta_path` that loads modules from copies made after startup."""

    def __init__(self) -> None:
        self._archive = _Archive()
        self._code: dict[str, _Kept] = {}
        self._extensions: dict[str, tuple[str, int]] = {}

    def pin(self, name: str, path: str) -> None:
        """Save a module so that it can still be imported after its file is replaced or removed.

        Raises `OSError` if the file cannot be read.
        """
        if path.endswith(_SOURCE_SUFFIX):
            content = _read_compiled(path) or _read_file(path)
            self._code[name] = self._archive.add(marshal.dumps((path, content)))
        else:
            self._extensions[name] = path, os.open(path, os.O_RDONLY)

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return the import spec of a module that was saved at startup, or None for other
        modules.
        """
        loader: Any  # typeshed still demands `load_module`, which Python has removed.
        if name in self._extensions:
            file = _path_of_open_file(*self._extensions[name])
            loader = ExtensionFileLoader(name, file)
        elif name in self._code:
            file, content = marshal.loads(self._archive.read(self._code[name]))
            loader = _ContentLoader(name, file, content)
        else:
            return None
        return spec_from_file_location(name, file, loader=loader)


class _ContentLoader(SourceFileLoader):
    """Loads a module from `.pyc` data or source code that is already in memory."""

    def __init__(self, name: str, path: str, content: bytes) -> None:
        super().__init__(name, path)
        self._content: bytes | None = content

    def get_code(self, fullname: str) -> CodeType | None:
        """Return the module's code from memory on the first call, and later from its file."""
        # Free the content, because the loader lives as long as its module.
        content, self._content = self._content, None
        if content is None:
            return super().get_code(fullname)
        if not content.startswith(MAGIC_NUMBER):
            return self.source_to_code(content, self.path)
        return _located_at(marshal.loads(memoryview(content)[_HEADER.size :]), self.path)


def _located_at(code: CodeType, path: str) -> CodeType:
    """Return `code` with its file name set to `path`, also in nested code objects.

    This keeps tracebacks correct if the source file has moved since it was compiled.
    """
    if code.co_filename == path:
        return code
    constants = (_located_at(c, path) if isinstance(c, CodeType) else c for c in code.co_consts)
    return code.replace(co_filename=path, co_consts=tuple(constants))


def _path_of_open_file(path: str, descriptor: int) -> str:
    """Return a path from which to load an extension module whose file is open as `descriptor`.

    Return the original `path` if it still refers to the same file, because an extension may locate
    its libraries relative to that path. Otherwise return a path under `/dev/fd`.
    """
    with suppress(OSError):
        if os.path.samestat(os.stat(path), os.fstat(descriptor)):
            return path
    return f"/dev/fd/{descriptor}"


def _read_compiled(path: str) -> bytes:
    """Return the `.pyc` data for a source file, or empty bytes if it is missing or out of date.

    The validity check is the same as in importlib.
    """
    try:
        content = _read_file(cache_from_source(path))
    except OSError:
        return b""
    if content.startswith(_CHECKED_HASH):
        is_valid = content.startswith(_CHECKED_HASH + source_hash(_read_file(path)))
    else:
        is_valid = content.startswith((_UNCHECKED_HASH, _timestamp_header(path)))
    return content if is_valid else b""


def _timestamp_header(source: str) -> bytes:
    """Return the header that an up-to-date `.pyc` file for the file `source` must have.

    Raises `OSError` if the source file cannot be accessed.
    """
    status = os.stat(source)
    return _HEADER.pack(MAGIC_NUMBER, int(status.st_mtime) & _UINT32, status.st_size & _UINT32)


def _read_file(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.readall()
