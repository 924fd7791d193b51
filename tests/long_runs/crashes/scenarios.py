"""Generates scenarios. A scenario is a list of steps, each with a name and two numbers."""

from random import Random

Step = tuple[str, int, int]

STEPS = (
    "append",
    "transaction",
    "marker",
    "flush",
    "roll",
    "truncate",
    "restart_at",
    "delete_records",
    "retain",
    "checkpoint",
    "lead",
    "stop",
    "full",
    "snapshot",
)
_WEIGHTS = (30, 6, 5, 12, 6, 5, 1, 2, 4, 6, 4, 2, 4, 0)
_SNAPSHOT_WEIGHTS = (14, 14, 9, 2, 1, 5, 0, 1, 1, 3, 2, 2, 1, 10)

AROUND_SNAPSHOTS: list[Step] = [
    *(("transaction", producer, 0) for producer in range(3)),
    # A producer writes while the snapshot of a roll is unfinished.
    *(("roll", 0, 0), ("transaction", 2, 0), ("flush", 0, 0), ("truncate", 1, 0)),
    # A truncation removes a batch that an unfinished snapshot covers.
    *(("transaction", 1, 0), ("roll", 0, 0), ("truncate", 1, 0), ("append", 0, 0)),
    *(("flush", 0, 0), ("transaction", 0, 0), ("truncate", 1, 0)),
    # Transactions abort on both sides of a snapshot, and a truncation goes back behind another.
    *(("snapshot", 1, 0), ("marker", 0, 1), ("append", 400, 5), ("snapshot", 1, 0)),
    *(("marker", 1, 1), ("append", 400, 9), ("snapshot", 1, 0), ("truncate", 2, 0)),
    *(("append", 300, 7), ("snapshot", 1, 0)),
]


def scenario(seed: int, length: int = 25, *, snapshots: bool = False) -> list[Step]:
    """Return random steps for a seed. Each step interprets its numbers as sizes, offsets or ids.

    With `snapshots`, the steps concentrate on snapshots and on the state that they store.
    """
    random = Random(f"scenario/{seed}")
    names = random.choices(STEPS, _SNAPSHOT_WEIGHTS if snapshots else _WEIGHTS, k=length)
    steps = [(name, int(random.random() * 1000), int(random.random() * 1000)) for name in names]
    return [("append", 10, 3), *steps]
