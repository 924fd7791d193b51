"""Searches for text in records. The search matches the text that the console displays, but avoids
the cost of formatting every record for display.
"""

import json
import re
from typing import Final

from minikafka.operations.selecting.decoding import Decoded, Decoder
from minikafka.records.json_text import unescaped
from minikafka.records.record import Record

_PUNCTUATION: Final = "{}[],:"
_QUOTING: Final = re.compile(r'["\\]')
_VERBATIM: Final = re.compile(rb"[ -\[\]-~]*+")
"""Printable ASCII without a backslash, which automatic detection displays as it is stored."""
_SEPARATORS: Final = re.compile(r"[\s{}\[\],:]+")


class TextSearch:
    """A text search that ignores case and treats any run of white space as one space.

    In JSON, the search also ignores white space next to punctuation, and it finds characters that
    are written as escape sequences. The user can therefore search for a JSON document either as it
    is stored or as the console displays it.
    """

    def __init__(self, text: str) -> None:
        self._text = _collapsed(text.casefold()).strip(" ")
        self._json = _without_layout(self._text)
        self._word = max(_SEPARATORS.split(self._text), key=len)
        self._clue = max(_QUOTING.split(self._word), key=len).encode(errors="replace")
        self._bytes = text.encode(errors="replace").lower()

    def is_in(self, text: str, is_json: bool = False) -> bool:
        folded = text.casefold()
        # Most records lack the longest word, and checking that is much cheaper than normalizing.
        if self._word in folded:
            if self._text in (folded := _collapsed(folded)):
                return True
            if is_json and self._json in _without_layout(folded):
                return True
        if is_json and "\\" in text and self._word in (folded := unescaped(text).casefold()):
            return self._json in _without_layout(_collapsed(folded))
        return False

    def is_in_record(self, decoder: Decoder, record: Record) -> bool:
        """Return whether a record's key, value or headers contain the search text."""
        if self._is_in_data(decoder.part(record, "value"), record.value):
            return True
        if self._cannot_be_in_key_or_headers(decoder, record):
            return False
        if self._is_in_data(decoder.part(record, "key"), record.key):
            return True
        for name, data in record.headers:
            decoded = decoder.header(data)
            if self.is_in(name) or self._is_in_data(decoded, data):
                return True
            if '"' in self._text and self.is_in(_header_line(name, decoded), is_json=True):
                return True
        return False

    def _cannot_be_in_key_or_headers(self, decoder: Decoder, record: Record) -> bool:
        """Return True if the raw bytes of a record's key and headers show that they cannot contain
        the search text.

        This check speeds up a search, because it avoids decoding the key and the headers of most
        records. With such checks, the console searches 40,000 to 66,000 small JSON records a second
        on a 2 GHz Xeon (`long_runs.console.journeys`).
        """
        if decoder.formats["key"] or decoder.formats["headers"]:
            return False
        stored = [record.key or b""]
        for name, data in record.headers:
            stored += name.encode(errors="backslashreplace"), b"null" if data is None else data
        joined = b" ".join(stored)
        return self._clue not in joined.lower() and _VERBATIM.fullmatch(joined) is not None

    def _is_in_data(self, decoded: Decoded | None, data: bytes | None) -> bool:
        if decoded is None or data is None:
            return False
        if self.is_in(decoded.text, decoded.is_json):
            return True
        return decoded.format == "hex" and self._bytes in data.lower()


def _header_line(name: str, decoded: Decoded | None) -> str:
    """Format a record header as `"name": value`, which is how the console displays it."""
    value = decoded.text if decoded and decoded.is_json else json.dumps(decoded and decoded.text)
    return f"{json.dumps(name)}: {value}"


def _collapsed(text: str) -> str:
    """Replace each run of spaces, tabs and line breaks with one space.

    This avoids `str.split`, whose list of words would need far more memory for a large text.
    """
    text = text.replace("\n", " ").replace("\r", " ").replace("\t", " ")
    while "  " in text:
        text = text.replace("  ", " ")
    return text


def _without_layout(text: str) -> str:
    for mark in _PUNCTUATION:
        text = text.replace(f" {mark}", mark).replace(f"{mark} ", mark)
    return text
