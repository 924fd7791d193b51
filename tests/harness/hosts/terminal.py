"""Follows the `console` blocks of the operating guides on a fake machine."""

import re

from harness.brokers.broker import PROJECT
from harness.guides import Reader, blocks, matches
from harness.hosts.machines import Machine
from harness.waiting import wait_until


class Terminal(Reader):
    """A reader on `machine`. Leaving the `with` block also ends the nodes that it has started."""

    def __init__(self, machine: Machine) -> None:
        variables = {"PYTHONPATH": f"{PROJECT}:{PROJECT}/clients", "no_proxy": "127.0.0.11"}
        super().__init__(machine.root, machine.localized("10.0.0.1:9092"), env=variables)
        self._env["PATH"] = f"{machine.root}/usr/local/bin:{self._env['PATH']}"
        self._machine = machine

    def expect_report(self, page: str, heading: str) -> None:
        """Run the doctor as a section shows, until it prints the report that is shown there.

        Sizes and line breaks may differ, because the doctor wraps its lines only on a terminal.
        """
        (block,) = blocks(page, heading)
        command, shown = block.text.removeprefix("$ ").split("\n", 1)
        reports: list[str] = []

        def is_as_shown() -> bool:
            reports.append(" ".join(self.run(f"{command} || true")))
            return matches([re.sub(r"[\d.]+ MiB", "...", self._localized(shown))], reports[-1:])

        wait_until(is_as_shown, what=lambda: f"{shown}instead of\n{reports[-1]}", interval_s=2)

    def _localized(self, text: str) -> str:
        return self._machine.localized(text)
