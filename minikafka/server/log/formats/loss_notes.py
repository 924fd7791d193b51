"""Records the offsets that a partition's only replica has lost, so that the doctor can show them.

    lost-offsets-0-1199    the offsets 0 to 1199 were lost

The file is empty, and stays in the partition's directory until the operator deletes it.
"""

import re
from collections.abc import Iterable

_NAME = re.compile(r"lost-offsets-(\d+)-(\d+)", re.ASCII)


def loss_note_name(offsets: range) -> str:
    return f"lost-offsets-{offsets.start}-{offsets.stop - 1}"


def noted_losses(names: Iterable[str]) -> list[range]:
    """Return the lost offsets that the file `names` of a log record, in ascending order."""
    bounds = ((int(found[1]), int(found[2])) for found in map(_NAME.fullmatch, names) if found)
    return [range(first, last + 1) for first, last in sorted(bounds)]
