"""python -m minikafka.protocol: inspect and check the wire protocol codecs.

check FILE.jsonl[.gz]…   Check the codecs against test vectors. Print the first differences, then
                         `N passed, N failed`. Exit with status 1 if any vector failed.
table                    Print the versions of all APIs, records and headers.
show CLASS VERSION       Print the generated decoder and encoder of a message.
"""

from __future__ import annotations

import gzip
import json
import sys
from collections.abc import Iterator

from minikafka.protocol.api_table import api_table, record_table
from minikafka.protocol.catalogue import message_classes
from minikafka.protocol.decoding import DecoderCompiler
from minikafka.protocol.encoding import EncoderCompiler
from minikafka.protocol.vectors import Vector, check

SHOWN_DIFFERENCES = 10


def main(arguments: list[str]) -> int:
    """Run the command in `arguments` and return the exit status."""
    match arguments:
        case ["check", *files] if files:
            return check_files(files)
        case ["table"]:
            print(f"{api_table()}\n{record_table()}", end="")
            return 0
        case ["show", name, version] if version.isdecimal() and name in message_classes():
            cls = message_classes()[name]
            print(DecoderCompiler(cls, int(version)).write().text())
            print(EncoderCompiler(cls, int(version)).write().text())
            return 0
        case _:
            print(__doc__, file=sys.stderr)
            return 2


def check_files(files: list[str]) -> int:
    """Check every test vector in the files and print a summary.

    Return 1 if any failed, or else 0.
    """
    classes = message_classes()
    passed = failed = 0
    for file in files:
        for number, vector in read_vectors(file):
            difference = check(vector, classes)
            if difference is None:
                passed += 1
                continue
            failed += 1
            if failed <= SHOWN_DIFFERENCES:
                print(f"{file}:{number}: {vector['name']} v{vector['version']}: {difference}")
    if failed > SHOWN_DIFFERENCES:
        print(f"… and {failed - SHOWN_DIFFERENCES} more")
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


def read_vectors(file: str) -> Iterator[tuple[int, Vector]]:
    """Yield (line number, test vector) for each line of a JSON Lines file, which may be gzipped."""
    open_text = gzip.open if file.endswith(".gz") else open
    with open_text(file, "rt", encoding="utf-8") as lines:
        for number, line in enumerate(lines, 1):
            if line.strip():
                yield number, json.loads(line)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
