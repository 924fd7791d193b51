"""Recognizes the tasks that have outlived an aborted block, so that the producer can warn of them.

Such a task may be a leftover of `asyncio.gather`, whose records must not be committed, or a worker
that serves every block. Both make the same calls, so nothing here changes what a call does.
"""

from __future__ import annotations

from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final
from weakref import ref


@dataclass(eq=False)
class BlockMark:
    """What the tasks that a block starts inherit from it. It keeps no other object alive."""

    owners: ref[object]
    """Identifies the block's producer."""
    has_ended: bool = False
    needs_warning: bool = False


MARKS: Final[ContextVar[tuple[BlockMark, ...]]] = ContextVar("block_marks", default=())


def add_mark(owners: object) -> BlockMark:
    """Mark the tasks that the running task starts from now on, because it is entering a block."""
    mark = BlockMark(ref(owners))
    MARKS.set((mark, *(each for each in MARKS.get() if not each.has_ended)))
    return mark


def remove_mark(mark: BlockMark, *, needs_warning: bool) -> None:
    """Leave the mark of an ending block only on the tasks that it has started."""
    mark.has_ended, mark.needs_warning = True, needs_warning
    MARKS.set(tuple(each for each in MARKS.get() if each is not mark))


def is_new_survivor(owners: object, marks_at_begin: tuple[BlockMark, ...]) -> bool:
    """Return True, once for each aborted block, if the running task has outlived that block.

    `marks_at_begin` are the marks of the task that has begun the open transaction. A survivor may
    use a transaction of its own.
    """
    for mark in MARKS.get():
        if mark.needs_warning and mark.owners() is owners and mark not in marks_at_begin:
            mark.needs_warning = False
            return True
    return False
