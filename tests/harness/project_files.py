"""Finds the project's own files, also in a copy that has no Git history."""

import os
from collections.abc import Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]
NOT_OURS = {".git", ".venv", "data", "dist", "build", "results", "node_modules", "__pycache__"}
HIDDEN_FOLDERS = {".ci", ".github"}


@cache
def text_files() -> tuple[tuple[str, str], ...]:
    """Return the relative path and the content of each file that is not binary."""
    return tuple(_read_text_files())


def _read_text_files() -> Iterator[tuple[str, str]]:
    for folder, folders, files in os.walk(ROOT):
        folders[:] = sorted(
            name
            for name in folders
            if name not in NOT_OURS and (name in HIDDEN_FOLDERS or not name.startswith("."))
        )
        for name in sorted(set(files) - NOT_OURS):
            path = Path(folder, name)
            if b"\0" not in (content := path.read_bytes()):
                yield path.relative_to(ROOT).as_posix(), content.decode(errors="replace")
