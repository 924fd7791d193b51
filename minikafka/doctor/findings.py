"""What an examination comes to. All text is plain: whoever shows it has to escape it."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True)
class Finding:
    """`code` names the kind of trouble and never changes; `problem` is one sentence, and `remedy`
    says what to change or to check. `subjects` are all the topics, groups, addresses or paths
    concerned, of which the sentences name a few.

    One that `is_note` may be just what its owner wants, and does not count as a fault.
    """

    code: str
    problem: str
    remedy: str
    subjects: tuple[str, ...] = ()
    is_note: bool = False


@dataclass(frozen=True)
class Report:
    """`findings` are the faults, causes before their effects. `unseen` has a line for what could
    not be looked at, and why.
    """

    findings: tuple[Finding, ...] = ()
    notes: tuple[Finding, ...] = ()
    unseen: tuple[str, ...] = ()

    @classmethod
    def of(cls, found: Iterable[Finding], unseen: Iterable[str] = ()) -> Report:
        """Faults and notes apart, each once."""
        distinct = dict.fromkeys(found)
        return cls(
            tuple(each for each in distinct if not each.is_note),
            tuple(each for each in distinct if each.is_note),
            tuple(dict.fromkeys(unseen)),
        )

    def __add__(self, other: Report) -> Report:
        found = (*self.findings, *self.notes, *other.findings, *other.notes)
        return Report.of(found, (*self.unseen, *other.unseen))

    @property
    def summary(self) -> str:
        """The whole in one sentence."""
        if not self.findings:
            return f"Nothing is wrong{' in what could be looked at' if self.unseen else ''}."
        first, *others = self.findings
        if not others:
            return first.problem
        return f"{first.problem.removesuffix('.')} (and {len(others)} more)."
