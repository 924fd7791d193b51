"""Late imports from a private copy, so that an upgrade changes nothing for a running process.

To shorten a broker's start, part of the code is imported with the first request that needs it.
By then `pip install -U` may have removed the files, or put those of another version in their
place. So a process that has started copies the code of all that it has not imported yet into an
unlinked file, and imports it from there. Extension modules are held open instead (ADR 16).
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

_LOG = logging.getLogger("minikafka.imports")

_PIECE_S = 0.0005
"""How long the loop is held up by one piece of the copying."""
_PAUSE_S = 0.001
"""A request takes several turns of the loop, and should not wait for a piece in each."""

_SOURCE_SUFFIX = ".py"
_HEADER = Struct("<4s4xII")
"""Of a `.pyc` file: magic number, no flags, the source's modification time and size (PEP 552)."""
_UINT32 = 0xFFFFFFFF
# How `.pyc` files begin that know their source by its hash (PEP 552).
_UNCHECKED_HASH = MAGIC_NUMBER + b"\x01\0\0\0"
_CHECKED_HASH = MAGIC_NUMBER + b"\x03\0\0\0"

_Kept = slice | bytes
"""A range of the archive's file, or what could not be written there."""


def pin_modules(
    packages: Sequence[str], *, without: Sequence[str] = (), others: Sequence[str] = ()
) -> asyncio.Future[None]:
    """From now on, import the modules of these top-level packages as they are at present.

    `without` are subpackages that this process never needs. `others` are modules to import at once.
    What is not installed is skipped. All of it happens in small pieces on the running loop;
    the future is done when it is.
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
            _LOG.warning("an upgrade will need a restart at once: %s", error)
        _LOG.debug("the modules are pinned")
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
        # What is not a directory is an archive, which zipimport holds.
        for directory in filter(os.path.isdir, spec.submodule_search_locations or ()):
            for name, path in _modules(spec.name, directory, without):
                if name not in sys.modules:
                    pin(name, path)
                    yield
    for name in others:
        with suppress(ImportError):  # whoever needs it says what is missing
            import_module(name)
        yield


def _modules(package: str, directory: str, without: Sequence[str]) -> Iterator[tuple[str, str]]:
    """(module, path) of every source file and extension below the directory of a package."""
    with os.scandir(directory) as entries:
        found = [(entry.name, entry.is_dir()) for entry in entries]
    for name, is_directory in found:
        stem = name.partition(".")[0]
        module = package if stem == "__init__" else f"{package}.{stem}"
        if not is_directory:
            if name.removeprefix(stem) in (_SOURCE_SUFFIX, *EXTENSION_SUFFIXES):
                yield module, f"{directory}/{name}"
        elif name.isidentifier() and name != "__pycache__" and module not in without:
            yield from _modules(module, f"{directory}/{name}", without)


class _Archive:
    """Keeps bytes in an unlinked temporary file; in memory if that cannot be written."""

    def __init__(self) -> None:
        self._descriptor = -1
        self._size = 0

    def add(self, content: bytes) -> _Kept:
        with suppress(OSError):  # a file system that is read-only or full
            if self._descriptor < 0:
                # Not by `tempfile`, whose imports take as much memory as this saves.
                path = f"{os.environ.get('TMPDIR') or '/tmp'}/minikafka-{os.urandom(8).hex()}"
                self._descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
                os.unlink(path)
            if os.pwrite(self._descriptor, content, self._size) == len(content):
                start, self._size = self._size, self._size + len(content)
                return slice(start, self._size)
        return content

    def read(self, kept: _Kept) -> bytes:
        if isinstance(kept, bytes):
            return kept
        return os.pread(self._descriptor, kept.stop - kept.start, kept.start)


class _PinnedFinder:
    """Finds the pinned modules, before anybody looks for files (`sys.meta_path`)."""

    def __init__(self) -> None:
        self._archive = _Archive()
        self._code: dict[str, _Kept] = {}
        self._extensions: dict[str, tuple[str, int]] = {}

    def pin(self, name: str, path: str) -> None:
        """Raises OSError."""
        if path.endswith(_SOURCE_SUFFIX):
            content = _read_compiled(path) or _read_file(path)
            self._code[name] = self._archive.add(marshal.dumps((path, content)))
        else:
            self._extensions[name] = path, os.open(path, os.O_RDONLY)

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """The module; None if it is not one of these."""
        if name in self._extensions:
            file = _path_of_open_file(*self._extensions[name])
            return spec_from_file_location(name, file, loader=ExtensionFileLoader(name, file))
        if name in self._code:
            file, content = marshal.loads(self._archive.read(self._code[name]))
            return spec_from_file_location(name, file, loader=_ContentLoader(name, file, content))
        return None


class _ContentLoader(SourceFileLoader):
    """Loads a module whose `.pyc` file, or source, has been read already."""

    def __init__(self, name: str, path: str, content: bytes) -> None:
        super().__init__(name, path)
        self._content: bytes | None = content

    def get_code(self, fullname: str) -> CodeType | None:
        """The code of the module; from its file if this is asked for again."""
        content, self._content = self._content, None  # the loader lives as long as its module
        if content is None:
            return super().get_code(fullname)
        if not content.startswith(MAGIC_NUMBER):
            return self.source_to_code(content, self.path)
        return _located_at(marshal.loads(memoryview(content)[_HEADER.size :]), self.path)


def _located_at(code: CodeType, path: str) -> CodeType:
    """For tracebacks, if the file has been moved since it was compiled."""
    if code.co_filename == path:
        return code
    constants = (_located_at(c, path) if isinstance(c, CodeType) else c for c in code.co_consts)
    return code.replace(co_filename=path, co_consts=tuple(constants))


def _path_of_open_file(path: str, descriptor: int) -> str:
    """Its own while it is there: an extension may find its libraries relative to that."""
    with suppress(OSError):
        if os.path.samestat(os.stat(path), os.fstat(descriptor)):
            return path
    return f"/dev/fd/{descriptor}"


def _read_compiled(path: str) -> bytes:
    """The `.pyc` file of a source; nothing if it is missing or not of this source, which is found
    out as importlib does."""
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
    """What a `.pyc` file begins with if it was compiled from this file. Raises OSError."""
    status = os.stat(source)
    return _HEADER.pack(MAGIC_NUMBER, int(status.st_mtime) & _UINT32, status.st_size & _UINT32)


def _read_file(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.readall()
