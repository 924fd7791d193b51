"""Decides which records are shown, by combining the user's text search and field filter."""

from minikafka.operations.selecting.decoding import Decoder
from minikafka.operations.selecting.fields import Fields
from minikafka.operations.selecting.filters import Filter
from minikafka.operations.selecting.search import TextSearch
from minikafka.records.record import Record


class Selection:
    """Decides whether a record matches the user's text search (`search`) and filter expression
    (`condition`). Either may be empty, in which case it matches every record.

    The constructor raises FilterError if the filter expression is invalid. Once `has_read_fields`
    is true, JSON whose text shows that it cannot match is no longer parsed, so `unreadable_count`
    omits it even if it is malformed.
    """

    def __init__(self, decoder: Decoder, search: str, condition: str) -> None:
        self.decoder = decoder
        self._search = TextSearch(search) if search.strip() else None
        self._filter = Filter(condition) if condition.strip() else None
        self._too_large_count = self.unreadable_count = 0
        self.has_read_fields = self._has_sought = False
        self._unseen = self._filter.ambiguous_paths if self._filter else set()
        self.is_narrowed = self._search is not None or self._filter is not None

    def includes(self, record: Record) -> bool:
        if self._unseen and record.value is not None:  # Even a record that the search rejects.
            self._has_sought, fields = True, Fields(self.decoder, record)
            self._unseen = {each for each in self._unseen if not fields.at(each)}
        if self._search and not self._search.is_in_record(self.decoder, record):
            return False
        if self._filter is None:
            return True
        fields = Fields(self.decoder, record)
        is_accepted = self._filter.accepts(fields, not self.has_read_fields)
        self._too_large_count += fields.is_too_large
        self.unreadable_count += fields.is_unreadable
        if not (self.has_read_fields or fields.is_unreadable):
            self.has_read_fields = fields.has_read_fields
        return is_accepted

    @property
    def mistaken_names(self) -> list[str]:
        """The record attributes, such as `offset`, that the filter compares and no value had."""
        return sorted(each.text for each in self._unseen) if self._has_sought else []

    def omissions(self) -> list[str]:
        """Return sentences that explain why matching records may have been missed."""
        found = []
        if self.is_narrowed and (problem := self.decoder.problem):
            found.append(f"Some records were searched without their schema: {problem.rstrip('.')}.")
        if self.is_narrowed and (warning := self.decoder.warning):
            found.append(f"Some of the searched records have a warning. {warning}")
        if self._filter and self._filter.has_doubtful_unit:
            found.append(
                "The filter compared a time with numbers whose unit it had to guess, so the result "
                "may be wrong. Compare that field with a number instead."
            )
        found += (
            f"No examined value had a field named {name}, and a filter does not see the record's "
            f"own {name}."
            for name in self.mistaken_names
        )
        if self._too_large_count:
            found.append(
                "The filter could not be applied to the fields of some records, because they are "
                "too large."
            )
        return found
