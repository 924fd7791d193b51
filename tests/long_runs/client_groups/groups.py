"""The groups of the run, and the supervisor of their members."""

import signal
from pathlib import Path
from typing import NamedTuple

from harness.third_party import copiers
from harness.third_party.client_process import ClientProcess
from harness.third_party.copiers import AT_LEAST_ONCE, EXACTLY_ONCE, RECIPES, RecipeProcess

_WITH_BOTH_PROTOCOLS = ("minikafka", "java", "franz-go", "confluent-kafka")
_WITHOUT_TRANSACTIONS = ("kafka-go", "@platformatic/kafka")


class Kind(NamedTuple):
    library: str
    mode: str
    protocol: str = "classic"

    @property
    def name(self) -> str:
        """The name of the group and of its output topic."""
        return f"{self.library.lstrip('@').split('/')[0]}.{self.protocol}.{self.mode}"


def kinds() -> list[Kind]:
    """Return the groups for all clients in the manual's table."""
    libraries = copiers.advice()
    return [
        *(Kind(each, AT_LEAST_ONCE) for each in libraries),
        *(Kind(each, EXACTLY_ONCE) for each in libraries if each not in _WITHOUT_TRANSACTIONS),
        *(Kind(each, EXACTLY_ONCE, "consumer") for each in _WITH_BOTH_PROTOCOLS),
    ]


class Instance:
    """One member of a group, which `supervise` starts again after it has exited."""

    def __init__(self, kind: Kind, label: str, bootstrap: str, directory: Path) -> None:
        self.kind, self.bootstrap = kind, bootstrap
        self.name = f"{kind.name}.{label}"
        self.log = directory / f"{self.name}.log"
        self.is_wanted = False
        self.crashes_count = 0
        """How often the program has exited by itself, which is how it handles most errors."""
        self._running: ClientProcess | None = None
        self._is_ending = False

    def supervise(self) -> None:
        if self._running is not None and self._running.process.poll() is not None:
            self.crashes_count += not self._is_ending
            self.close()
        if self._running is None and self.is_wanted:
            self._running, self._is_ending = self._start(), False

    def _start(self) -> ClientProcess:
        library, mode, protocol = self.kind
        if mode == EXACTLY_ONCE and library in RECIPES:
            program = self.log.with_name(f"{self.name}.{RECIPES[library]}")
            return RecipeProcess(library, self.bootstrap, self.kind.name, program)
        chosen = {} if protocol == "classic" else {"protocol": protocol}
        return copiers.start_copier(
            library, self.bootstrap, self.kind.name, client=self.name, mode=mode, **chosen
        )

    def send(self, number: signal.Signals) -> None:
        if self._running is not None:
            self._is_ending |= number in (signal.SIGTERM, signal.SIGKILL)
            self._running.process.send_signal(number)

    def close(self) -> None:
        """Kill the process, and append its output to the log."""
        if (running := self._running) is not None:
            running.kill()
            ending = f"-- exit status {running.process.returncode}"
            with self.log.open("a", encoding="utf-8") as log:
                log.writelines(f"{each}\n" for each in (*running.events, *running.errors, ending))
        self._running = None
