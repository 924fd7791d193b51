"""Defines the findings and the report that `minikafka doctor` produces. All of their text is plain
text that has not been escaped for display.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from minikafka.text.wording import counted


@dataclass(frozen=True)
class Finding:
    """One problem that `minikafka doctor` found.

    `code` is a stable identifier for the kind of problem. `problem` describes the problem, and
    `remedy` says what to change or check. `subjects` lists all affected topics, groups, addresses
    or paths, even if the text names only a few. If `is_note` is true, the situation may be
    intentional and does not count as a fault.
    """

    code: str
    problem: str
    remedy: str
    subjects: tuple[str, ...] = ()
    is_note: bool = False


@dataclass(frozen=True)
class Report:
    """The result of running `minikafka doctor` on a cluster or a node.

    `findings` lists the faults, with causes before their effects. `notes` lists situations that may
    be intentional. `unseen` has one line for each check that could not be run, with the reason.
    """

    findings: tuple[Finding, ...] = ()
    notes: tuple[Finding, ...] = ()
    unseen: tuple[str, ...] = ()

    @classmethod
    def of(cls, found: Iterable[Finding], unseen: Iterable[str] = ()) -> Report:
        """Build a `minikafka doctor` report from the problems that were found. Remove duplicates,
        and separate faults from informational notes.
        """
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
        """The first problem in the report and the number of further problems, or a sentence saying
        that none were found.
        """
        if not self.findings:
            return (
                "No problems were "
                f"found{' in the checks that could be run' if self.unseen else ''}."
            )
        first, *others = self.findings
        if not others:
            return first.problem
        return f"{first.problem.removesuffix('.')} (and {counted(len(others), 'more problem')})."
