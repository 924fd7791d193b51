"""Finds text in a record as the console displays it, without formatting every record."""

from __future__ import annotations

import json
import re
from typing import Final

from minikafka.console.reading.decoding import Decoded, Decoder
from minikafka.records.json_text import unescaped
from minikafka.records.record import Record

_PUNCTUATION: Final = "{}[],:"
_SEPARATORS: Final = re.compile(r"[\s{}\[\],:]+")


class TextSearch:
    """A search that ignores case and the amount of white space.

    In JSON, it also ignores white space next to punctuation, and it matches escaped characters. The
    stored and the displayed form of a document therefore both match.
    """

    def __init__(self, text: str) -> None:
        self._text = _collapsed(text.casefold()).strip(" ")
        self._json = _without_layout(self._text)
        self._word = max(_SEPARATORS.split(self._text), key=len)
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
        """Return whether the key, the value or a header contains the text."""
        if self._is_in_data(decoder.part(record, "value"), record.value):
            return True
        if self._is_in_data(decoder.part(record, "key"), record.key):
            return True
        for name, data in record.headers:
            decoded = decoder.header(data)
            if self.is_in(name) or self._is_in_data(decoded, data):
                return True
            if '"' in self._text and self.is_in(_header_line(name, decoded), is_json=True):
                return True
        return False

    def _is_in_data(self, decoded: Decoded | None, data: bytes | None) -> bool:
        if decoded is None or data is None:
            return False
        if self.is_in(decoded.text, decoded.is_json):
            return True
        return decoded.format == "hex" and self._bytes in data.lower()


def _header_line(name: str, decoded: Decoded | None) -> str:
    """Return a header as the page shows it, as a member of a JSON object."""
    value = decoded.text if decoded and decoded.is_json else json.dumps(decoded and decoded.text)
    return f"{json.dumps(name)}: {value}"


def _collapsed(text: str) -> str:
    """Replace each run of white space with one space. Splitting would need far more memory."""
    text = text.replace("\n", " ").replace("\r", " ").replace("\t", " ")
    while "  " in text:
        text = text.replace("  ", " ")
    return text


def _without_layout(text: str) -> str:
    for mark in _PUNCTUATION:
        text = text.replace(f" {mark}", mark).replace(f"{mark} ", mark)
    return text
