"""Compares two texts line by line, in bounded time."""

from difflib import SequenceMatcher
from itertools import takewhile
from typing import Final, Literal

_CONTEXT: Final = 4
_COMPARED_MAX: Final = 1500
"""The time that difflib needs grows with up to the third power of the number of lines."""

Line = tuple[Literal["same", "removed", "added", "skipped"], str]


def differences(old: list[str], new: list[str]) -> list[Line]:
    """Return a line-by-line diff of two texts: the removed and added lines, with a few unchanged
    lines around them. Return an empty list if the texts are equal.

    To limit the running time, if the first and the last change are very far apart, all lines
    between them are reported as removed and added.
    """
    if old == new:
        return []
    head = _common_count(old, new)
    tail = _common_count(old[head:][::-1], new[head:][::-1])
    before, after = old[head : len(old) - tail], new[head : len(new) - tail]
    is_comparable = max(len(before), len(after)) <= _COMPARED_MAX
    blocks = (
        SequenceMatcher(None, before, after).get_matching_blocks()[:-1] if is_comparable else []
    )
    lines = _unchanged(old[:head], 0, _CONTEXT)
    at_old = at_new = 0
    for start_old, start_new, size in (*blocks, (len(before), len(after), 0)):
        lines += [("removed", each) for each in before[at_old:start_old]]
        lines += [("added", each) for each in after[at_new:start_new]]
        at_old, at_new = start_old + size, start_new + size
        lines += _unchanged(before[start_old:at_old], _CONTEXT, _CONTEXT)
    return lines + _unchanged(old[len(old) - tail :], _CONTEXT, 0)


def _common_count(old: list[str], new: list[str]) -> int:
    return sum(takewhile(bool, map(str.__eq__, old, new, strict=False)))


def _unchanged(texts: list[str], first: int, last: int) -> list[Line]:
    """Shorten a run of unchanged lines in a diff. `first` and `last` are the numbers of lines to
    keep at its start and end. The lines in between are replaced with a note such as "12 unchanged
    lines".
    """
    lines: list[Line] = [("same", each) for each in texts]
    if (skipped := len(lines) - first - last) > 1:
        lines[first : first + skipped] = [("skipped", f"{skipped:,} unchanged lines")]
    return lines
