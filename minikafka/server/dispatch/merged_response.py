"""Combines the responses to the parts of a request into one response."""

from typing import Any, Final

from minikafka.protocol.schema import fields_of
from minikafka.protocol.types import EncodedArray, Message, Struct
from minikafka.runtime.slices import Steps
from minikafka.server.dispatch.long_responses import encode_elements

_LISTS_OF_NODES: Final = frozenset({"brokers", "node_endpoints"})
"""The arrays that describe the cluster instead of the elements of the request."""


class MergedResponse:
    """Combines the responses to the parts of a split request, in order, into one response.

    Array elements are encoded as they arrive, which saves memory and spreads the work over time.
    Only the last element of each array stays unencoded, because the next part may add to it, for
    example with more partitions of the same topic.

    Attributes:
        response: The combined response, or None if no part has a response yet.
        size_bytes: The size of the elements that have been encoded so far.
    """

    def __init__(self, version: int) -> None:
        self._version = version
        self.response: Any = None
        self.size_bytes = 0

    def add(self, part: Any, continued_levels: int) -> Steps[None]:
        """Merge `part`, the response to the next part of a split request, into the combined
        response.

        The combined response keeps the first top-level error that any of these responses has.
        """
        if self.response is None:
            self.response = part
        elif getattr(part, "error_code", 0) and not self.response.error_code:
            self.response.error_code = part.error_code
            if hasattr(part, "error_message"):
                self.response.error_message = part.error_message
        yield from self._merge(self.response, part, continued_levels)

    def _merge(self, whole: Struct, part: Struct, continued_levels: int) -> Steps[None]:
        message: type[Message] = type(self.response)
        for field in fields_of(type(part)):
            added = getattr(part, field.name)
            if not (field.is_array and field.struct and added):
                continue
            present = [] if whole is part else getattr(whole, field.name) or []
            if field.name in _LISTS_OF_NODES:
                setattr(whole, field.name, present + [e for e in added if e not in present])
                continue
            if continued_levels and present and _is_same_entry(present[-1], added[0]):
                yield from self._merge(present[-1], added[0], continued_levels - 1)
                added = added[1:]
            if not added:
                continue
            if type(present) is not EncodedArray:
                present, added = EncodedArray(), present + added
            finished = [present.pop(), *added[:-1]] if present else added[:-1]
            encoded = yield from encode_elements(message, self._version, field.struct, finished)
            self.size_bytes += sum([len(each) for each in encoded if type(each) is bytes])
            present += (*encoded, added[-1])
            setattr(whole, field.name, present)

    def finish(self) -> Steps[None]:
        """Complete the combined response by encoding the last element of each array, which `add`
        has left unencoded.
        """
        for field in fields_of(type(self.response)):
            elements = getattr(self.response, field.name)
            if type(elements) is EncodedArray and elements:
                elements[-1:] = yield from encode_elements(
                    type(self.response), self._version, field.struct, elements[-1:]
                )


def _is_same_entry(first: Any, second: Any) -> bool:
    return isinstance(first, Struct) and all(
        field.is_array or getattr(first, field.name) == getattr(second, field.name, None)
        for field in fields_of(type(first))
    )
