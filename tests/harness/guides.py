"""Follows a page of the manual as its reader would, and compares the output with the page.

    with Reader(tmp_path, broker.bootstrap) as reader:
        reader.follow("client/consuming.md")  # Or only some sections: follow(page, "Read a topic")
        worker = reader.start("python worker.py")
        worker.expect("got [0, 1]")
        assert worker.stop() == 0

The reader acts on two kinds of code blocks, in the order of the page:

- A block whose first line is a comment with a file's name, such as `# app.py`, `# conf/a.toml` or
  `// order.json`, is written to that file. JSON has no comments, so it is written without the line.
- In a `console` block, `$ ` starts a command, and the lines below it are its output, including
  standard error. A command continues after a backslash and through a here-document. `cd`, `export`
  and `unset` also apply to later commands. A line `^C` in the output interrupts the command there.

In the output, `...` stands for any text within a line, and a line `...` for any number of lines.
Empty lines and the widths of spaces are ignored, because columns move with the length of a port.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple, Self

from harness.project_files import ROOT
from harness.waiting import TIMEOUT_S, wait_until

_BLOCK_OR_HEADING = re.compile(
    r"(?ms)^(?P<indent> *)```(?P<language>[^\n]*)\n(?P<text>.*?)^(?P=indent)```$"
    r"|^(?P<level>#+) (?P<heading>[^\n]*)"
)
_FILE_NAME = re.compile(r"(?:#|//) ([\w./-]*\.\w+)\n")
_COMMAND = re.compile(
    r"(?m)^\$ (?P<command>(?:.*\\\n)*(?:.*<<-? ?['\"]?(?P<end>\w+).*\n(?:.*\n)*?(?P=end)$|.*))\n"
    r"(?P<output>(?:(?!\$ ).*\n)*)"
)
_DEFAULT_BROKER = re.compile(r"(?:localhost|127\.0\.0\.1):9092\b")


class Block(NamedTuple):
    language: str
    text: str

    @property
    def file_name(self) -> str | None:
        named = _FILE_NAME.match(self.text)
        return named[1] if named else None


def blocks(page: str | Path, *headings: str) -> Iterator[Block]:
    """Yield the code blocks of a page, or only those of the named sections and their subsections.

    `page` is relative to docs/, or absolute. The heading "" names the text before the first
    section.
    """
    missing = set(headings)
    path: dict[int, str] = {}
    for found in _BLOCK_OR_HEADING.finditer((ROOT / "docs" / page).read_text(encoding="utf-8")):
        if found["level"]:
            level = len(found["level"])
            path = {above: name for above, name in path.items() if 1 < above < level}
            path[level] = found["heading"] if level > 1 else ""
            missing.discard(path[level])
        elif not headings or set(headings) & set(path.values()):
            yield Block(found["language"], re.sub(rf"(?m)^{found['indent']}", "", found["text"]))
    assert not missing, f"{page} has no section {missing}"


def files(page: str | Path, *headings: str) -> dict[str, str]:
    """Return the last version of each file that a page or its named sections show, by name."""
    return {each.file_name: each.text for each in blocks(page, *headings) if each.file_name}


def matches(shown: Iterable[str], printed: Iterable[str], *, any_order: bool = False) -> bool:
    """Return whether the printed lines are those that a page shows, with `...` as a wildcard."""
    wanted, lines = _normalized(shown), _normalized(printed)
    if not any_order:
        pattern = "".join(r"(?:.*\n)*?" if one == "..." else _pattern(one) + "\n" for one in wanted)
        return re.fullmatch(pattern, "".join(f"{line}\n" for line in lines)) is not None
    for one in sorted((one for one in wanted if one != "..."), key=lambda one: "..." in one):
        line = next((line for line in lines if re.fullmatch(_pattern(one), line)), None)
        if line is None:
            return False
        lines.remove(line)
    return not lines or "..." in wanted


def _normalized(lines: Iterable[str]) -> list[str]:
    return [" ".join(line.split()) for line in lines if line.strip()]


def _pattern(line: str) -> str:
    return ".*".join(map(re.escape, line.split("...")))


class Command:
    """A command that runs in the background, as if in a terminal of its own."""

    def __init__(self, words: Sequence[str], directory: Path, env: Mapping[str, str]) -> None:
        descriptor, name = tempfile.mkstemp(prefix="minikafka-guide-")
        self._output = Path(name)
        self.process = subprocess.Popen(
            words,
            cwd=directory,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=descriptor,
            stderr=descriptor,
            start_new_session=True,
        )
        os.close(descriptor)

    @property
    def lines(self) -> list[str]:
        """Everything that the command has printed so far."""
        return self._output.read_text(encoding="utf-8", errors="replace").splitlines()

    def expect(self, *shown: str, any_order: bool = False, timeout_s: float = TIMEOUT_S) -> None:
        """Wait until the output contains these lines, consecutively unless `any_order` is set."""

        def has_printed() -> bool:
            has_ended = self.process.poll() is not None
            found = matches(["...", *shown, "..."], self.lines, any_order=any_order)
            assert found or not has_ended, f"The command ended without {self._comparison(shown)}"
            return found

        wait_until(has_printed, what=lambda: self._comparison(shown), timeout_s=timeout_s)

    def wait(self, timeout_s: float = TIMEOUT_S) -> int:
        """Wait until the command ends, and return its exit status."""
        try:
            return self.process.wait(timeout_s)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self.process.args!r} still runs: {self.lines}") from None

    def stop(self, number: int = signal.SIGINT) -> int:
        """Send Ctrl-C or another signal to the command's processes, and return its exit status."""
        with contextlib.suppress(ProcessLookupError, PermissionError):  # They have all ended.
            os.killpg(self.process.pid, number)
        return self.wait()

    def close(self) -> None:
        """End the command's processes, gracefully if possible, and delete the output."""
        with contextlib.suppress(AssertionError):
            self.stop(signal.SIGTERM)
        self.stop(signal.SIGKILL)
        self._output.unlink()

    def _comparison(self, shown: Iterable[str]) -> str:
        return "\n".join(["this output:", *shown, f"{self.process.args!r} printed:", *self.lines])


class Reader:
    """A person with a terminal in `directory`, whose `python` and `minikafka` are the tests' own.

    Leaving the `with` block ends every command that still runs.

    Args:
        directory: Where files are written and commands run.
        bootstrap: The broker of the test. It replaces `localhost:9092` and `127.0.0.1:9092` in
            files, commands and output, and is the default of the `minikafka` command.
        replace: Other text to replace everywhere, such as `{"8081": str(free_port())}`.
        env: Further environment variables.
        prefix: Words to put before the shell, such as those that enter a network namespace.
        timeout_s: How long `follow` waits for a command to end.
    """

    def __init__(
        self,
        directory: Path,
        bootstrap: str,
        *,
        replace: Mapping[str, str] | None = None,
        env: Mapping[str, str] | None = None,
        prefix: Sequence[str] = (),
        timeout_s: float = TIMEOUT_S,
    ) -> None:
        self.directory = directory
        self.started: dict[str, Command] = {}
        """The latest run of each command, by its text on the page."""
        self._bootstrap = bootstrap
        self._replacements = replace or {}
        self._prefix = prefix
        self._timeout_s = timeout_s
        self._env = {
            **os.environ,
            "PATH": os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]]),
            "PYTHONUNBUFFERED": "1",
            "PYTHONDONTWRITEBYTECODE": "",  # Compiling would take most of a short command's time.
            "MINIKAFKA_BOOTSTRAP_SERVER": bootstrap,
            **(env or {}),
        }
        self._shell_state = ""
        self._cleanup = contextlib.ExitStack()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._cleanup.close()

    def follow(
        self,
        page: str | Path,
        *headings: str,
        skip: tuple[str, ...] = (),
        background: tuple[str, ...] = (),
        failing: tuple[str, ...] = (),
        any_order: tuple[str, ...] = (),
    ) -> None:
        """Write the files and run the commands of a page or its named sections; see `blocks`.

        Each option lists the beginnings of the commands that it applies to.

        Args:
            skip: These commands are not run, such as `pip install`.
            background: These keep running once they have printed their lines. See `started`.
            failing: These must exit with a status other than 0. All others must exit with 0.
            any_order: These may print their lines in any order.
        """
        for block in blocks(page, *headings):
            self._write(block)
            for found in _COMMAND.finditer(block.text if block.language == "console" else ""):
                text, shown = found["command"], self._localized(found["output"]).splitlines()
                if text.startswith(skip):
                    continue
                command, is_unordered = self.start(text), text.startswith(any_order)
                if text.startswith(background):
                    command.expect(*shown, any_order=is_unordered)
                    continue
                if "^C" in shown:
                    command.expect(*shown[: shown.index("^C")], any_order=is_unordered)
                    shown.remove("^C")
                    command.stop()
                status = command.wait(self._timeout_s)
                report = "\n".join([f"$ {text}", *command.lines, f"(exit status {status})"])
                assert bool(status) == text.startswith(failing), report
                is_as_shown = matches(shown, command.lines, any_order=is_unordered)
                assert is_as_shown, "\n".join([report, f"But {page} shows:", *shown])

    def write_files(self, page: str | Path, *headings: str) -> None:
        """Write the files of a page or its named sections, and run nothing."""
        for block in blocks(page, *headings):
            self._write(block)

    def run(self, text: str, *, status: int = 0) -> list[str]:
        """Run a shell command to its end, check its exit status, and return its lines."""
        command = self.start(text)
        assert command.wait() == status, "\n".join([f"$ {text}", *command.lines])
        return command.lines

    def start(self, text: str) -> Command:
        """Start a shell command, and return at once."""
        script = self._shell_state + self._localized(text)
        if re.match(r"(cd|export|unset) [^&;]*$", text):
            self._shell_state = f"{script}; "
        words = [*self._prefix, "bash", "-o", "pipefail", "-c", script]
        command = self.started[text] = Command(words, self.directory, self._env)
        self._cleanup.callback(command.close)
        return command

    def _write(self, block: Block) -> None:
        if block.file_name:
            text = block.text.partition("\n")[2] if block.language == "json" else block.text
            path = self.directory / block.file_name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(self._localized(text), encoding="utf-8")

    def _localized(self, text: str) -> str:
        for old, new in self._replacements.items():
            text = text.replace(old, new)
        is_default = _DEFAULT_BROKER.fullmatch(self._bootstrap)
        return text if is_default else _DEFAULT_BROKER.sub(self._bootstrap, text)
