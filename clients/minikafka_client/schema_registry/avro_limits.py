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
    """Limits the nesting depth and the number of zero-byte array items while an Avro payload is
    decoded.

    The methods are installed in the schema as logical type conversions, so fastavro calls them as
    it reads.
    """

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._empty_items = self._depth = 0

    def count_empty_item(self, _: None) -> None:
        """Count an Avro array item that is encoded in zero bytes. Raise ValueError if the payload
        has more than `EMPTY_ITEMS_MAX` such items.
        """
        self._empty_items += 1
        if self._empty_items > EMPTY_ITEMS_MAX:
            raise ValueError(
                f"the payload has more than {EMPTY_ITEMS_MAX} array items that are encoded in "
                "zero bytes"
            )

    def descend(self, _: None) -> None:
        """Increase the nesting depth before a recursive Avro record is read. Raise ValueError if
        the depth exceeds `DEPTH_MAX`.
        """
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise ValueError(f"records are nested more than {DEPTH_MAX} deep")

    def ascend(self, wrapper: dict[str, Any]) -> Any:
        """Decrease the nesting depth after a recursive Avro record has been read, and return that
        record.

        `wrapper` is an artificial outer record that holds the real one in its "value" field.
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
    """A list of the branches of an Avro union that raises ValueError for a negative or out-of-range
    index.
    """

    def __len__(self) -> int:
        return 0  # Cython adds the length to a negative index before it calls `__getitem__`.

    def __getitem__(self, index: Any) -> Any:
        if not 0 <= index < list.__len__(self):
            raise ValueError(f"the payload selects union branch {index}, which does not exist")
        return list.__getitem__(self, index)


def with_checked_unions(node: Any) -> Any:
    """Replace each union in a parsed Avro schema with a list that rejects invalid branch indexes,
    and return the schema.

    The schema is modified in place, which also updates fastavro's table of named types. This must
    run after fastavro's parser, which creates plain lists.
    """
    if isinstance(node, list):
        return _Branches(map(with_checked_unions, node))
    if isinstance(node, dict):
        for key in node.keys() & {"type", "items", "values"}:
            node[key] = with_checked_unions(node[key])
        for field in node.get("fields", ()):
            with_checked_unions(field)
    return node
