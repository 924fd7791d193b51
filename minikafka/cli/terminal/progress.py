"""Shows a progress line on stderr when stderr is a terminal."""

import asyncio
import sys
from typing import Final

from minikafka.text.wording import counted, size_text

_EVERY_S: Final = 0.25


class Progress:
    """Counts records and bytes and displays their rates, using the event loop's clock."""

    def __init__(self, *, shown: bool) -> None:
        self.records = 0
        self.size_bytes = 0
        self._shown = shown and sys.stderr.isatty()
        self._width = 0
        self._loop = asyncio.get_running_loop()
        self._started = self._last = self._loop.time()

    def add(self, records: int, size_bytes: int) -> None:
        """Add to the total numbers of records and bytes. If the progress line is shown, refresh it
        at most four times per second.
        """
        self.records += records
        self.size_bytes += size_bytes
        if self._shown and (now := self._loop.time()) - self._last >= _EVERY_S:
            self._last = now
            self._draw("\r")

    def end(self) -> None:
        """If the progress line is shown, update it with the final numbers of records and bytes, and
        end it with a newline.
        """
        if self._shown:
            self._draw("\r")
            sys.stderr.write("\n")

    def _draw(self, before: str) -> None:
        elapsed = max(self._loop.time() - self._started, 0.001)
        rate = f"{self.records / elapsed:,.0f} records/s, {size_text(self.size_bytes / elapsed)}/s"
        text = f"{counted(self.records, 'record')}, {size_text(self.size_bytes)}, {rate}"
        # Spaces erase the previous text, because older Windows consoles print escape sequences.
        sys.stderr.write(before + text.ljust(self._width))
        self._width = len(text)
        sys.stderr.flush()
