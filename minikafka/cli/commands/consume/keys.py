"""Applies `--key` to the records of `minikafka consume`.

Keys are compared as they are stored, so only the matches need a schema or a parser. The command
still reads every partition, because a key moves if partitions are added or partitioners differ.
"""

from argparse import Namespace
from typing import Final

from minikafka.cli.exits import UsageError
from minikafka.cli.terminal.output import print_message
from minikafka.operations.selecting.decoding import as_text_or_hex
from minikafka.text.wording import counted
from minikafka_client import ConsumerRecord, FetchedBatch
from minikafka_client.consumer.exports import keys_of

_EXAMPLE_CHARACTERS: Final = 80
_ADVICE: Final = (
    "to compare decoded keys, use --filter 'key = 7' or --filter 'key.id = 7', with "
    "--schema-registry or --proto if they have a schema"
)


class KeyFinder:
    """Selects the records that have one of the wanted keys, and explains an empty result."""

    def __init__(self, options: Namespace) -> None:
        if "" in options.keys:
            raise UsageError("--key must not be empty; to find empty keys, use --filter \"key=''\"")
        if options.key_message is not None:
            raise UsageError(f"--key compares stored bytes, and ignores --key-message; {_ADVICE}")
        self._wanted = {each.encode("utf-8", "surrogateescape") for each in options.keys}
        self._wants_text = not all(map(_is_binary, self._wanted))
        self._examined_count = 0
        self._example = b""
        self._has_matched = self._has_seen_encoded = False

    def select(self, records: FetchedBatch | list[ConsumerRecord]) -> list[ConsumerRecord]:
        keys = [each.key for each in records] if isinstance(records, list) else keys_of(records)
        self._examined_count += len(keys)
        self._example = self._example or next(filter(None, keys), b"")
        # A read without an end would otherwise print nothing for ever.
        may_warn = self._wants_text and not self._has_seen_encoded
        if may_warn and _is_binary(b" ".join(filter(None, keys))):
            self._has_seen_encoded = True
            _warn(f"some keys are binary, but --key compares their stored bytes; {_ADVICE}")
        if self._wanted.isdisjoint(keys):
            return []
        self._has_matched = True
        return [each for each in records if each.key in self._wanted]

    @property
    def has_failed(self) -> bool:
        """Whether nothing matched although a wanted key may be there in an encoded form."""
        return self._has_seen_encoded and not self._has_matched

    def report(self) -> None:
        """Show a stored key if none matched, because text can be encoded too, as JSON is."""
        if self._examined_count and not (self._has_matched or self._has_seen_encoded):
            example = as_text_or_hex(self._example).text[:_EXAMPLE_CHARACTERS]
            stored = f"a stored key looks like {example}" if example else "none of them has a key"
            _warn(f"--key matched none of {counted(self._examined_count, 'record')}; {stored}")


def _is_binary(data: bytes) -> bool:
    return as_text_or_hex(data).format == "hex"


def _warn(text: str) -> None:
    print_message(f"minikafka consume: warning: {text}")
