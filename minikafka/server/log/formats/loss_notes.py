"""Records the offsets that a partition's only replica has lost, so that the doctor can show them.

    lost-offsets-0-1199    the offsets 0 to 1199 were lost

The file is empty, and stays in the partition's directory until the operator deletes it.
"""

import re
from collections.abc import Iterable
from itertools import islice

LOSS_NOTE_PREFIX = "lost-offsets-"
_NAME = re.compile(LOSS_NOTE_PREFIX + r"(\d+)-(\d+)", re.ASCII)
_DESCRIBED_MAX = 10


def loss_note_name(offsets: range) -> str:
    return f"{LOSS_NOTE_PREFIX}{offsets.start}-{offsets.stop - 1}"


def describe_losses(losses: Iterable[range]) -> str:
    """List the first losses. Notes can accumulate, and a string in a response has a size limit."""
    texts = [f"{each.start} to {each.stop - 1}" for each in islice(losses, _DESCRIBED_MAX + 1)]
    return ", ".join(texts[:_DESCRIBED_MAX]) + (" and more" if texts[_DESCRIBED_MAX:] else "")


def noted_losses(names: Iterable[str]) -> list[range]:
    """Return the lost offsets that the file `names` of a log record, in ascending order."""
    bounds = ((int(found[1]), int(found[2])) for found in map(_NAME.fullmatch, names) if found)
    return [range(first, last + 1) for first, last in sorted(bounds)]
