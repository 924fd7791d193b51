"""Queries a node's HTTP port, and parses its metrics as strictly as Prometheus does."""

import re
from collections.abc import Iterable
from contextlib import closing
from http.client import HTTPConnection

_LABEL = r'(\w+)="((?:[^"\\]|\\["\\n])*)"'
_SAMPLE = re.compile(rf"(?P<name>\w+)(?:\{{(?P<labels>(?:{_LABEL},?)+)\}})? (?P<value>[-+.\de]+)")


def get(address: str, path: str, timeout_s: float = 60) -> tuple[int, str]:
    """Send a GET request, and return the status and the body. Raises OSError."""
    with closing(HTTPConnection(address, timeout=timeout_s)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


class Samples:
    """The samples of one scrape of several nodes. Each sample gets an `instance` label."""

    def __init__(self, addresses: Iterable[str]) -> None:
        self.all: list[tuple[str, dict[str, str], float]] = []
        for address in addresses:
            status, text = get(address, "/metrics")
            assert status == 200, text
            self._read(text, address)

    def _read(self, text: str, instance: str) -> None:
        family, seen = None, set()
        for line in text.removesuffix("\n").split("\n"):
            if line.startswith("#"):
                family = line.split()[2]
                continue
            found = _SAMPLE.fullmatch(line)
            assert found, line
            assert found["name"] == family, f"a sample is outside its metric family: {line}"
            assert (family, found["labels"]) not in seen, f"a sample is duplicated: {line}"
            seen.add((family, found["labels"]))
            pairs = re.findall(_LABEL, found["labels"] or "")
            labels = {name: _unescaped(value) for name, value in pairs} | {"instance": instance}
            self.all.append((found["name"], labels, float(found["value"])))

    def values(self, name: str, **labels: object) -> list[float]:
        """Return the values of the samples with these labels. An empty string matches a missing
        label.
        """
        return [
            value
            for family, own, value in self.all
            if family == name and all(own.get(key, "") == str(v) for key, v in labels.items())
        ]


def _unescaped(value: str) -> str:
    return re.sub(r"\\(.)", lambda found: "\n" if found[1] == "n" else found[1], value)
