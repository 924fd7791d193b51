"""Runs the SQLite sink of docs/client/recipes.md, and fails at the worst moment when told to.

After the command `crash`, the process is killed between storing an offset and storing its row.
After `freeze`, it stops with a list in hand, just before its next transaction begins.
"""

import os
import signal
import sqlite3
import sys
import threading
from functools import partial
from pathlib import Path
from typing import Any

from member import say

FAULTS = {"crash": ("INSERT INTO events", signal.SIGKILL), "freeze": ("BEGIN", signal.SIGSTOP)}
GROUP_OPTIONS: dict[str, dict[str, Any]] = {
    "eager": {"session_timeout_ms": 6000, "assignors": ["range"]},
    "cooperative": {"session_timeout_ms": 6000},
    "consumer": {"group_protocol": "consumer"},
}


def main(given: dict[str, str]) -> None:
    commands: list[str] = []

    def before_statement(statement: str) -> None:
        if commands and statement.startswith(FAULTS[commands[0]][0]):
            command = commands.pop()
            say(command)
            os.kill(os.getpid(), FAULTS[command][1])

    class Traced(sqlite3.Connection):
        def __init__(self, *arguments: Any, **options: Any) -> None:
            super().__init__(*arguments, **options)
            self.set_trace_callback(before_statement)

    def listen() -> None:
        # A daemon thread that waits in the buffered `sys.stdin` would abort the process at exit.
        while command := os.read(0, 100).decode().strip():
            if command == "leave":
                os.kill(os.getpid(), signal.SIGTERM)
            else:
                commands.append(command)

    # The test reads this process's output, so the recipe must not print.
    recipe: dict[str, Any] = {"__name__": "recipe", "print": lambda *_: None}
    exec(Path(given["recipe"]).read_text(), recipe)
    recipe["Consumer"] = partial(recipe["Consumer"], **GROUP_OPTIONS[given["protocol"]])
    vars(sqlite3)["connect"] = partial(sqlite3.connect, factory=Traced)
    threading.Thread(target=listen, daemon=True).start()
    recipe["sink"](given["bootstrap"], given["database"])


if __name__ == "__main__":
    main(dict(argument.split("=", 1) for argument in sys.argv[1:]))
