"""Recognises a batch body that is built like an earlier one: what most producers send.

`columns` finds out how the records of a body are laid out, and whether all are. That costs the same
for sixteen records as for a thousand, and the next batch of the same producer mostly has the same
answer. So a body that is nothing but columns leaves behind which bytes decided over its structure,
and what they were. Another one of the same size and count with the same bytes in these places is
sound, too; of the rest only the timestamps are looked at.

Columns are cut from a copy of the body. A few large records are cheaper to compare where they lie:
for them a layout has a `Skeleton`, the same bytes in the order of the body.

Nothing here changes what `boundaries` finds, only how soon.
"""

from collections.abc import Callable
from itertools import pairwise
from operator import itemgetter
from struct import Struct

from minikafka.records.columns import NOT_ABOVE, Run
from minikafka.records.varint import Body

_MOST_LAYOUTS = 64
_MOST_PIECES = 40
"""A skeleton of more takes as long as copying 16 KiB and cutting its columns."""

Place = tuple[int, int, int]
"""Where a body lies in its data, and its record count: (start, end, count)."""

Skeleton = tuple[Callable[[memoryview, int], tuple[bytes, ...]], tuple[bytes, ...] | None]
"""(unpack, pieces): what lies between the keys and values of records that all have the batch's
time. A body of the same size and count is such a one if `unpack(data, start) == pieces`."""
NO_SKELETON: Skeleton = Struct("").unpack_from, None


class Layout:
    """The bytes that fix the structure of one body, column by column, and its timestamp deltas."""

    __slots__ = ("_cells", "_columns", "_fixed_count", "_runs", "_skeleton", "has_null_key")

    def __init__(self, data: Body, runs: list[Run], *, has_null_key: bool) -> None:
        self.has_null_key = has_null_key
        self._runs = runs
        self._skeleton: Skeleton | None = None
        cuts = [slice(at, run.stop, run.size) for run in runs for at in run.structure]
        stamps = [slice(run.timestamp_at, run.stop, run.size) for run in runs]
        self._columns = itemgetter(*cuts, *stamps)  # all by one call: 16 records 2.0 -> 1.4 µs
        self._fixed_count = len(cuts)
        # As they are where all records have the batch's time, which a busy producer's mostly do.
        zeros = [bytes(len(data[cut])) for cut in stamps]
        self._cells = (*[bytes(data[cut]) for cut in cuts], *zeros)

    def fits(self, data: Body, claimed_delta: int | None) -> bool:
        """Whether the body in the same place of `data` has this layout, and `claimed_delta` as its
        largest timestamp delta, unless that is None.

        False also where deltas would have to be read to know.
        """
        columns, count = self._columns(data), self._fixed_count
        if columns == self._cells:
            return not claimed_delta
        if columns[:count] != self._cells[:count]:
            return False
        is_confirmed = claimed_delta is None
        claimed = len(NOT_ABOVE) - 1 if claimed_delta is None else claimed_delta
        if not 0 <= claimed < len(NOT_ABOVE):
            return False
        for cells in map(bytes, columns[count:]):
            if cells.translate(None, NOT_ABOVE[claimed]):
                return False
            is_confirmed = is_confirmed or 2 * claimed in cells
        return is_confirmed

    def skeleton(self) -> Skeleton:
        """Made when it is first asked for; `NO_SKELETON` where columns are cheaper."""
        if self._skeleton is None:
            count = sum((run.stop - run.start) // run.size for run in self._runs)
            is_short = count < _MOST_PIECES
            self._skeleton = _skeleton(self._known_bytes()) if is_short else NO_SKELETON
        return self._skeleton

    def _known_bytes(self) -> dict[int, int]:
        """By position: the structure, and zero for attributes and timestamp deltas."""
        known: dict[int, int] = {}
        columns = iter(self._cells)
        for run in self._runs:
            for at in run.structure:
                known.update(zip(range(at, run.stop, run.size), next(columns), strict=True))
            for at in (run.timestamp_at - 1, run.timestamp_at):
                known.update(dict.fromkeys(range(at, run.stop, run.size), 0))
        return known


def _skeleton(known: dict[int, int]) -> Skeleton:
    starts = sorted(at for at in known if at - 1 not in known)
    stops = sorted(at + 1 for at in known if at + 1 not in known)
    if len(starts) > _MOST_PIECES:
        return NO_SKELETON
    fields, pieces = [], []
    for before, start, stop in zip([0, *stops], starts, stops, strict=False):
        fields.append(f"{start - before}x{stop - start}s")
        pieces.append(bytes(known[at] for at in range(start, stop)))
    return Struct("".join(fields)).unpack_from, tuple(pieces)


class KnownLayouts(dict[Place, Layout | None]):
    """The layouts of bodies that have come more than once; None for those that came once."""

    def learn(self, place: Place, data: Body, runs: list[Run], *, has_null_key: bool) -> None:
        """A sound body: remember it if it has come before and `runs` are all that it is."""
        if place not in self:
            if len(self) >= _MOST_LAYOUTS:
                self.clear()
            self[place] = None
        elif _is_whole(place, runs):
            self[place] = Layout(data, runs, has_null_key=has_null_key)


def _is_whole(place: Place, runs: list[Run]) -> bool:
    """Whether the runs follow each other from the start to the end, with deltas of one byte."""
    start, end, _ = place
    return (
        bool(runs)
        and runs[0].start == start
        and runs[-1].stop == end
        and all(run.stop == following.start for run, following in pairwise(runs))
        and all(run.has_short_deltas for run in runs)
    )
