"""Checks of what fastavro believes of a payload: a union's index, an array's count, the depth.

They become part of the schema by which it reads, and only where a payload could abuse it.
"""

from typing import Any, Final

from minikafka_client.schema_registry.avro_types import AvroType

EMPTY_ITEMS_MAX: Final = 100_000
"""Of one payload. Other items cannot be more than its bytes."""
DEPTH_MAX: Final = 1_000
"""Of a type within itself. fastavro recurses in C, where a full stack ends the process."""


class Limits:
    """What the payload that is being read has used up. Its methods are conversions."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """A payload begins."""
        self._empty_items = self._depth = 0

    def count_empty_item(self, _: None) -> None:
        """An array's item begins that takes no bytes. Raises ValueError."""
        self._empty_items += 1
        if self._empty_items > EMPTY_ITEMS_MAX:
            raise ValueError(f"more than {EMPTY_ITEMS_MAX} array items that take no bytes")

    def descend(self, _: None) -> None:
        """A record begins within one of its own type. Raises ValueError."""
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise ValueError(f"records are nested more than {DEPTH_MAX} deep")

    def ascend(self, wrapper: dict[str, Any]) -> Any:
        """That record, which is the wrapper's `value`, has ended."""
        self._depth -= 1
        return wrapper["value"]


def takes_no_bytes(of: AvroType) -> bool:
    """Whether the type is null, a fixed of size 0, or a record of nothing else."""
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
    """A union. A plain list would count a negative index from its end."""

    def __len__(self) -> int:
        return 0  # Cython adds this to a negative index before it asks for the item

    def __getitem__(self, index: Any) -> Any:
        if not 0 <= index < list.__len__(self):
            raise ValueError(f"a union has no branch {index}")
        return list.__getitem__(self, index)


def with_checked_unions(node: Any) -> Any:
    """Changes a schema in place, after fastavro has parsed it: that makes plain lists.

    fastavro's table of named types shares their fields with the schema, and so changes too.
    """
    if isinstance(node, list):
        return _Branches(map(with_checked_unions, node))
    if isinstance(node, dict):
        for key in node.keys() & {"type", "items", "values"}:
            node[key] = with_checked_unions(node[key])
        for field in node.get("fields", ()):
            with_checked_unions(field)
    return node
