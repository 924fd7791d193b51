"""Reads and writes the record of the last release's interfaces, and finds what breaks them.

The file has one name per line, followed by an indented line for each detail of that name:

    python minikafka_client.Producer.send
      optional key
      position 1 topic
      required topic

Every line must stay true, until the commit that adds its upgrade step removes it. A `required`
argument may become `optional`, and a released name may not gain one.
"""

import re
from collections.abc import Iterable, Set
from pathlib import Path
from typing import NamedTuple

RECORD = Path(__file__).with_name("released.txt")
_HEAD = "# The last release's interfaces. A removed line needs an upgrade step. See RELEASING.md.\n"


class Entry(NamedTuple):
    """A name, which starts with its kind, or one detail of that name."""

    name: str
    detail: str = ""

    def __str__(self) -> str:
        return f"{self.name}: {self.detail}" if self.detail else self.name


def entries(name: str, details: Iterable[str] = ()) -> set[Entry]:
    return {Entry(name), *(Entry(name, detail) for detail in details)}


def argument(name: str, *, is_required: bool) -> str:
    return f"{'required' if is_required else 'optional'} {name}"


def read(path: Path = RECORD) -> set[Entry]:
    return parse(path.read_text(encoding="utf-8"))


def parse(text: str) -> set[Entry]:
    found, name = set(), ""
    for line in text.splitlines()[1:]:
        if line.startswith(" "):
            found.add(Entry(name, line.strip()))
        else:
            found.add(Entry(name := line))
    return found


def text_of(record: Set[Entry]) -> str:
    return _HEAD + "".join(f"  {e.detail}\n" if e.detail else f"{e.name}\n" for e in sorted(record))


def _lost(released: Set[Entry], present: Set[Entry]) -> Set[Entry]:
    relaxed = {
        Entry(name, "required " + detail.removeprefix("optional "))
        for name, detail in present
        if detail.startswith("optional ")
    }
    return released - present - relaxed


def breaks(released: Set[Entry], present: Set[Entry]) -> list[str]:
    """Describe each difference that can stop a program that was written for the release."""
    removed = _lost(released, present)
    demanded = {
        each
        for each in present - released
        if each.detail.startswith("required ") and Entry(each.name) in released
    }
    return [
        *(f"removed: {e}" for e in sorted(removed) if not e.detail or Entry(e.name) not in removed),
        *(f"new: {each}" for each in sorted(demanded)),
    ]


def unannounced(released: Set[Entry], recorded: Set[Entry], steps: str) -> list[str]:
    """List the names, arguments and attributes that the record has lost, and `steps` omits.

    A class or a command stands for all of its parts. A value or a position can be described in too
    many ways, so this does not look for those.
    """
    lost = _lost(released, recorded)
    names = {each.name for each in lost if not each.detail}
    words = {}
    for each in lost:
        kind, _, subject = each.detail.partition(" ")
        if not each.detail and not each.name.startswith(tuple(n + s for n in names for s in ". ")):
            word = each.name.split()[-1]
            words[each] = word.rpartition(".")[2] if each.name.startswith("python ") else word
        elif kind in ("optional", "required", "attribute") and each.name not in names:
            words[each] = subject.split()[0]
    return sorted(
        str(each)
        for each, word in words.items()
        if not re.search(rf"(?<!\w){re.escape(word)}(?![\w-])", steps)
    )


def renew(present: Set[Entry], path: Path = RECORD) -> int:
    """Replace the record with `present`, and return the number of new entries.

    Raises ValueError, and changes nothing, if `present` breaks the record.
    """
    released = read(path)
    if broken := breaks(released, present):
        raise ValueError("\n".join(["These changes break a released interface:", *broken]))
    path.write_text(text_of(present), encoding="utf-8", newline="\n")
    return len(present - released)
