"""The result of a state machine command, which consists of records to append and a response."""

from collections.abc import Sequence
from typing import Final


class Decision[RecordsT: Sequence[object], ResponseT]:
    """The result of a request to the controller or a coordinator: the records to append to the log,
    and the response to send once they are committed.

    Creating this object does not change any replicated state, so a request whose append fails has
    no effect.
    """

    __slots__ = ("records", "response")

    def __init__(self, records: RecordsT, response: ResponseT) -> None:
        self.records = records
        self.response: Final = response  # This makes the type covariant.

    def __repr__(self) -> str:
        return f"Decision({len(self.records)} records, {self.response!r})"
