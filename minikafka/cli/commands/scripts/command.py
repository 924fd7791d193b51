"""Implements `minikafka scripts`, which writes launcher scripts such as `kafka-topics.sh`. Each
launcher runs `python -m minikafka.scripts`.
"""

import shlex
import sys
from argparse import Namespace
from pathlib import Path
from typing import Final

from minikafka.cli.commands.scripts.names import SCRIPTS
from minikafka.cli.commands.scripts.samples import wants_samples, write_samples
from minikafka.cli.exits import OK, ToolError
from minikafka.runtime.disk.absence import is_regular_file, path_exists
from minikafka.runtime.interpreter import python_command
from minikafka.runtime.system import RUNS_BATCH_FILES
from minikafka.text.wording import some_of

_MARK: Final = "Written by `minikafka scripts`."
_ARGUMENTS: Final = " ".join(python_command("-m", "minikafka.scripts")[1:])


def run(options: Namespace) -> int:
    """Write the launcher scripts to the chosen directory.

    Raises ToolError, and writes nothing, if that would overwrite a file that this command did not
    create, such as one of Kafka's own scripts.
    """
    directory = Path(options.directory)
    files = launchers(sys.executable, windows=RUNS_BATCH_FILES)
    if taken := [name for name in files if _is_foreign(directory / name)]:
        raise ToolError(f"{directory} already contains {some_of(taken, 3)}; nothing was written")
    directory.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        path = directory / name
        path.write_text(text, encoding="utf-8", errors="surrogateescape", newline="")
        path.chmod(0o755)
    print(f"Wrote {len(SCRIPTS)} scripts to {directory}.")
    if not options.no_config and wants_samples(directory.absolute(), files):
        write_samples(directory.absolute().with_name("config"))
    return OK


def launchers(python: str, *, windows: bool) -> dict[str, str]:
    """Return the text of each launcher script, keyed by file name. If `windows` is true, include
    `.bat` files, as Kafka's distribution does.
    """
    files = {}
    for name in SCRIPTS:
        shell = f'#!/bin/sh\n# {_MARK}\nexec {shlex.quote(python)} {_ARGUMENTS} {name} "$@"\n'
        files[name] = files[f"{name}.sh"] = shell
        if windows:
            # cmd.exe reads a batch file in the console's code page, so the path must be UTF-8 too.
            code_page = "" if python.isascii() else "@chcp 65001 >nul\r\n"
            program = python.replace("%", "%%")
            files[f"{name}.bat"] = (
                f'@rem {_MARK}\r\n{code_page}@"{program}" {_ARGUMENTS} {name} %*\r\n'
            )
    return files


def _is_foreign(path: Path) -> bool:
    if not is_regular_file(path):
        return path_exists(path) or path.is_symlink()
    with path.open("rb") as file:
        return _MARK.encode() not in file.read(100)
