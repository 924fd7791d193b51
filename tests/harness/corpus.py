"""Real text as test data: every line of every text file in Python's standard library.

The rules are explicit, so that nothing is omitted silently:

- A text file is a regular file without a NUL byte. Lines are bytes, so the encoding does not
  matter. About twenty files in the library's own tests are not UTF-8.
- site-packages and __pycache__ are excluded.
- Only a line feed ends a line. A carriage return before it is part of the line.
- An empty line is a record with an empty value. A final line feed does not start another line.
- There is no length limit. The longest lines have a few thousand bytes and fit into a batch.
"""

import sysconfig
from collections.abc import Iterator
from pathlib import Path

from harness.third_party.clients import Keyed


def text_files() -> Iterator[tuple[bytes, bytes]]:
    """Yield the relative name and the content of each text file, sorted by name."""
    root = Path(sysconfig.get_path("stdlib"))
    for path in sorted(root.rglob("*")):
        parts = path.relative_to(root).parts
        if "site-packages" in parts or "dist-packages" in parts or "__pycache__" in parts:
            continue
        if path.is_file() and b"\0" not in (content := path.read_bytes()):
            yield path.relative_to(root).as_posix().encode(), content


def lines() -> list[Keyed]:
    """Return one record per line. The key is the file's name, and the value is the line."""
    return [
        Keyed(name, line)
        for name, content in text_files()
        for line in content.removesuffix(b"\n").split(b"\n")
        if content
    ]
