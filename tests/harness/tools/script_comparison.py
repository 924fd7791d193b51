"""Runs one command with Apache Kafka's tool and with minikafka's script, and compares them."""

import re
import shlex
from pathlib import Path

from harness.third_party import apache
from harness.third_party.java_programs import ToolHost
from harness.tools.commands import Done, captured
from minikafka.scripts.main import main

NOT_COMPARED = (
    r"^(Warning: |Option )--\S+ (is|has been) deprecated.*\n",
    r"^The consumer rebalance protocol \(KIP-848\) is production-ready.*\n",
    r"(?s)(?<=\n)java\.util\.concurrent\.ExecutionException.*\tat .*",  # a stack trace
    r"(?s)(?<=\n)org\.apache\.kafka\.\S+\.AdminCommandFailedException.*\tat .*",
    r"(?<=^Bootstrap metadata: ).*",  # Java's rendering of its records
)


class Both:
    """Runs a command with Kafka's tool and with the script, and asserts that they agree."""

    def __init__(self, host: ToolHost, directory: Path, bootstrap: str) -> None:
        self.host, self.directory, self.bootstrap = host, directory, bootstrap

    def __call__(
        self, line: str, stdin: str = "", *, err: str = "", mask: str = "", ordered: bool = True
    ) -> Done:
        """`err` must be in both stderrs. `mask` matches text that differs for a good reason."""
        script, *words = shlex.split(line.replace("$B", f"--bootstrap-server {self.bootstrap}"))
        name = f"kafka-{script}"
        theirs = self._kafka(name, [word.replace("@", "jvm0") for word in words], stdin)
        ours = captured(
            lambda: main([name, *(word.replace("@", "mini") for word in words)]), stdin.encode()
        )
        assert _comparable(ours, mask, ordered) == _comparable(theirs, mask, ordered), (
            line,
            ours.err,
            theirs.err[:500],
        )
        assert err in theirs.err, line
        assert err in ours.err, line
        return ours

    def each(self, script: str, lines: str, *, mask: str = "", ordered: bool = True) -> None:
        for line in lines.strip().splitlines():
            self(f"{script} $B {line}", mask=mask, ordered=ordered)

    def _kafka(self, name: str, words: list[str], stdin: str) -> Done:
        (self.directory / "stdin").write_bytes(stdin.encode())
        status, _ = self.host.run(apache.TOOLS[name], *words)
        out, err = ((self.directory / each).read_bytes().decode() for each in ("stdout", "stderr"))
        for pattern in NOT_COMPARED[:-1]:
            out = re.sub(pattern, "", out, flags=re.MULTILINE)
        return Done(status, out, err)


def _comparable(done: Done, mask: str, ordered: bool) -> tuple[int, list[str]]:
    text = re.sub("jvm0|mini(?!kafka|mum)", "@", done.out)
    for pattern in filter(None, (NOT_COMPARED[-1], mask)):
        text = re.sub(pattern, "*", text, flags=re.MULTILINE)
    return done.code, text.split("\n") if ordered else sorted(text.split("\n"))
