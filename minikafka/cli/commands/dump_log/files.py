"""Read-only, memory-mapped access to the files in a log directory."""

import mmap
from pathlib import Path

from minikafka.cli.exits import ToolError


class LogFile:
    """A memory-mapped file from a log directory. `path` is the path as the user gave it."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.name = Path(path).name
        with Path(path).open("rb") as file:
            empty = file.seek(0, 2) == 0
            self.content = memoryview(
                b"" if empty else mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
            )

    @property
    def suffix(self) -> str:
        return Path(self.name).suffix

    @property
    def base_offset(self) -> int:
        """The offset at the start of the file name. Raises ToolError if the name has no offset."""
        number = self.name.partition(".")[0]
        if not number.isdecimal():
            raise ToolError(f"{self.path}: the file name does not start with an offset")
        return int(number)

    def read(self, size: int, position: int) -> bytes:
        return bytes(self.content[position : position + size])

    def beside(self, suffix: str) -> LogFile:
        """Open the file that belongs to the same log segment as this file and has the given suffix.
        Raises OSError if that file is missing.
        """
        return LogFile(str(Path(self.path).with_suffix(suffix)))
