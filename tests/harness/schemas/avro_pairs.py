"""Generates pairs of similar Avro schemas, some of which are invalid."""

import json
from hashlib import sha1
from random import Random
from typing import Any

EXAMPLES = {
    "null": [None],
    "boolean": [True],
    "int": [0, -7],
    "long": [2**40],
    "float": [1.5, 3, "NaN", "2.5"],
    "double": [1e10, 1.25e-5, 0.001, -0.0, 12345678.9],
    "bytes": ["\u00ff"],
    "string": ["", 'é"\n\x1f/'],
}
PROPERTIES = [
    {"logicalType": "decimal", "scale": 2, "precision": 4},
    {"logicalType": "timestamp-millis"},
    {"z": {"b": [1.0, None], "a": 1e22}, "connect.name": "x"},
    {"doc": "Größe\t€"},
]


class Generator:
    """Generates a schema. Two with the same seed differ in a few choices if `edits` differs."""

    def __init__(self, seed: int, edits: int) -> None:
        self.seed = seed
        self.edits = Random(edits)
        self.defined: list[str] = []

    def choose(self, place: str, options: list[Any]) -> Any:
        if self.edits.random() < 0.04:
            return self.edits.choice(options)
        return options[int.from_bytes(sha1(f"{self.seed}{place}".encode()).digest()) % len(options)]

    def shuffled(self, place: str, schema: dict[str, Any]) -> dict[str, Any]:
        items = list((schema | self.choose(f"{place}p", [{}] * 8 + PROPERTIES)).items())
        self.edits.shuffle(items)
        return dict(items)

    def type(self, place: str, namespace: str, depth: int) -> Any:
        kinds = ["primitive", "primitive", "enum", "fixed", "reference"]
        nested = ["record", "record", "record", "union", "union", "array", "map"]
        kind = self.choose(place, nested if depth == 0 else kinds + nested * (depth < 3))
        if kind == "union":
            count = self.choose(f"{place}n", [1, 2, 2, 3])
            branches = [self.type(f"{place}{n}", namespace, depth + 1) for n in range(count)]
            return [b for each in branches for b in (each if isinstance(each, list) else [each])]
        if kind in ("array", "map"):
            key = "items" if kind == "array" else "values"
            element = self.type(f"{place}e", namespace, depth + 1)
            return self.shuffled(place, {"type": kind, key: element})
        if kind in ("record", "enum", "fixed"):
            return self.shuffled(place, self.named(kind, place, namespace, depth))
        if kind == "reference" and self.defined:
            return self.choose(f"{place}r", self.defined).removeprefix(f"{namespace}.")
        name = self.choose(f"{place}t", list(EXAMPLES))
        return self.choose(f"{place}o", [name, self.shuffled(place, {"type": name})])

    def named(self, kind: str, place: str, namespace: str, depth: int) -> dict[str, Any]:
        name = self.choose(f"{place}N", ["A", "A", "A", "Bé"]) + place
        own = self.choose(f"{place}s", [namespace, namespace, "shop", "a.b", ""])
        full_name = f"{own}.{name}".removeprefix(".")
        spellings = [{"name": name, "namespace": own}]
        spellings += [{"name": full_name}] * bool(own) + [{"name": name}] * (own == namespace)
        schema = {"type": kind, **self.edits.choice(spellings)}
        self.defined.append(full_name)
        if aliases := self.choose(f"{place}a", [[], [], [f"Bé{place}", f"shop.A{place}"]]):
            schema["aliases"] = aliases
        if kind == "fixed":
            return schema | {"size": self.choose(f"{place}z", [2, 16])}
        if kind == "enum":
            symbols = self.choose(f"{place}y", [["X"], ["X", "Y"], ["Ü", "X", "Y"]])
            return {
                **schema,
                "symbols": symbols,
                **self.choose(f"{place}d", [{}, {"default": "X"}]),
            }
        names = self.choose(f"{place}f", ["", "a", "ab", "ab", "bac", "cd"])
        return schema | {"fields": [self.field(n, place + n, own, depth + 1) for n in names]}

    def field(self, name: str, place: str, namespace: str, depth: int) -> dict[str, Any]:
        field = {"name": name, "type": (kind := self.type(place, namespace, depth))}
        if isinstance(kind, list):
            kind = self.choose(f"{place}b", kind)
        kind = kind["type"] if isinstance(kind, dict) else kind
        values: Any = (EXAMPLES | {"array": [[]], "map": [{}], "enum": ["X"]}).get(str(kind), [])
        defaults = [{"default": value} for value in values] * 20 + [{}] * 40
        field |= self.choose(f"{place}D", [*defaults, {"default": None}, {"default": {}}])
        extras = [{"aliases": ["d"]}, {"order": "descending"}, {"order": "ascending"}]
        return self.shuffled(f"{place}F", field | self.choose(f"{place}A", [{}, {}, *extras]))


def similar_pair(seed: int) -> list[str]:
    return [json.dumps(Generator(seed, n).type("_", "", 0)) for n in (2 * seed, 2 * seed + 1)]
