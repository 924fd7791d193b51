"""What `escaped` lets through to a terminal, also in text that is otherwise printable."""

import pytest

from minikafka.runtime.printable import escaped

CONTROLS = {*range(0x20), *range(0x7F, 0xA0), *range(0x202A, 0x202F), *range(0x2066, 0x206A)}


@pytest.mark.parametrize("end", ["", "\n"])
def test_exactly_the_controls_are_escaped(end):
    lines = {code: f"a{chr(code)}b{end}".encode() for code in range(0x3000)}
    changed = {code for code, line in lines.items() if escaped(line) != line}
    assert changed == CONTROLS - {ord("\t"), ord("\n")}


def test_invalid_utf_8_is_escaped():
    assert escaped(b"a\x9bb") == rb"a\x9bb"
