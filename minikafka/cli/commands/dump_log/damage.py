"""Collects the problems that `minikafka dump-log` finds. As in kafka-dump-log, the problems are
printed at the end of the output, grouped by file.
"""


class Findings:
    """The problems that `minikafka dump-log` has found in the files, which it prints on stderr at
    the end.

    `damaged` is true if any problem indicates corruption. Gaps between offsets are not corruption.
    """

    def __init__(self) -> None:
        self.damaged = False
        self._gaps: dict[str, list[str]] = {}
        self._mismatches: dict[str, list[str]] = {}

    def gap(self, path: str, last_offset: int, offset: int) -> None:
        """Record a gap between offsets. Gaps are normal after compaction and at the start of a
        file.
        """
        title = f"Non-consecutive offsets in {path}"
        self._gaps.setdefault(title, []).append(f"{last_offset} is followed by {offset}")

    def index_mismatch(self, path: str, index_offset: int, log_offset: int) -> None:
        """Record that an offset index entry points to a batch whose last offset differs from the
        offset in the entry.
        """
        line = f"Index offset: {index_offset}, log offset: {log_offset}"
        self._add(f"Mismatches in :{path}", line)

    def time_mismatch(self, path: str, index_ms: int, log_ms: int) -> None:
        """Record that a time index entry does not match the largest timestamp of its batch."""
        line = f"Index timestamp: {index_ms}, log timestamp: {log_ms}"
        self._add(f"Found timestamp mismatch in :{path}", line)

    def time_disorder(self, path: str, index_ms: int, before_ms: int) -> None:
        """Record that the timestamps in a time index are not increasing."""
        line = f"Index timestamp: {index_ms}, Previously indexed timestamp: {before_ms}"
        self._add(f"Found out of order timestamp in :{path}", line)

    def offset_not_found(self, path: str, index_offset: int, log_offset: int) -> None:
        """Record that no batch ends at the offset of a time index entry."""
        title = "The following indexed offsets are not found in the log."
        self._add(title, f"Indexed offset: {index_offset}, found log offset: {log_offset}")

    def damage(self, path: str, where: str, reason: str) -> None:
        """Record that a file is corrupt, with the location of the damage and the reason."""
        self._add(f"{path}: damaged", f"{where}: {reason}")

    def lines(self) -> list[str]:
        """Return the problems found in the dumped files as lines of text. Each heading is followed
        by its indented problems.
        """
        out = []
        for titles in (self._mismatches, self._gaps):
            for title, cases in titles.items():
                out += [title, *(f"  {case}" for case in cases)]
        return out

    def _add(self, title: str, case: str) -> None:
        self.damaged = True
        self._mismatches.setdefault(title, []).append(case)
