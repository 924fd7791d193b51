"""Validates the union indexes, array sizes and nesting depth of Avro data, which fastavro trusts.

The checks are inserted into the schema that is used for reading, and only where a malicious payload
could do harm.
"""

from typing import Any, Final

from minikafka_client.schema_registry.avro_types import AvroType

EMPTY_ITEMS_MAX: Final = 100_000
"""The maximum number of array items in one payload that are encoded in zero bytes, such as nulls.
The number of all other items is limited by the size of the payload.
"""
DEPTH_MAX: Final = 1_000
"""The nesting limit of a recursive type. fastavro recurses in C, where a stack overflow would crash
the process.
"""


class Limits:
    """Counts the nesting depth and the zero-byte array items of the payload being read.

    fastavro calls the methods as conversions of logical types.
    """

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Reset the counters before a new payload is read."""
        self._empty_items = self._depth = 0

    def count_empty_item(self, _: None) -> None:
        """Count a zero-byte array item, and raise ValueError above the limit."""
        self._empty_items += 1
        if self._empty_items > EMPTY_ITEMS_MAX:
            raise ValueError(
                f"the payload has more than {EMPTY_ITEMS_MAX} array items that are encoded in "
                "zero bytes"
            )

    def descend(self, _: None) -> None:
        """Enter a recursively nested record, and raise ValueError above the depth limit."""
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise ValueError(f"records are nested more than {DEPTH_MAX} deep")

    def ascend(self, wrapper: dict[str, Any]) -> Any:
        """Decrease the nesting depth after a recursively nested record has been read.

        Return the record without the wrapper that was added to count the depth.
        """
        self._depth -= 1
        return wrapper["value"]


def takes_no_bytes(of: AvroType) -> bool:
    """Return whether values of an Avro type are encoded in zero bytes.

    This is true of `null`, of a `fixed` type of size 0, and of a record that contains only such
    types.
    """
    waiting, seen = [of], {of}
    while waiting:
        each = waiting.pop()
        if each.kind not in ("null", "record") and (
            each.kind != "fixed" or each.attributes["size"]
        ):
            return False
        new = {field.type for field in each.fields} - seen
        seen |= new
        waiting += new
    return True


class _Branches(list[Any]):
    """The branches of a union. Unlike a plain list, this rejects negative indexes."""

    def __len__(self) -> int:
        return 0  # Cython adds the length to a negative index before it calls `__getitem__`.

    def __getitem__(self, index: Any) -> Any:
        if not 0 <= index < list.__len__(self):
            raise ValueError(f"the payload selects union branch {index}, which does not exist")
        return list.__getitem__(self, index)


def with_checked_unions(node: Any) -> Any:
    """Replace the unions in a parsed schema with `_Branches`, modifying the schema in place.

    This must run after fastavro's parser, which creates plain lists. fastavro's table of named
    types shares its fields with the schema, so the table is updated too.
    """
    if isinstance(node, list):
        return _Branches(map(with_checked_unions, node))
    if isinstance(node, dict):
        for key in node.keys() & {"type", "items", "values"}:
            node[key] = with_checked_unions(node[key])
        for field in node.get("fields", ()):
            with_checked_unions(field)
    return node
