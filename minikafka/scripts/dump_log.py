"""Implements `kafka-dump-log` by running `minikafka dump-log`."""

from collections.abc import Sequence
from typing import Final

from minikafka.cli.commands.dump_log import arguments, command
from minikafka.cli.commands.dump_log.decoders import Shown, decoder_named
from minikafka.cli.exits import OK, UsageError
from minikafka.records.record import Record
from minikafka.scripts.options import Syntax
from minikafka.server.coordinators.transaction.transaction import TransactionState

_FLAGS: Final = {
    "print-data-log": "print keys and values",
    "deep-iteration": "print each record in addition to the header of each batch",
    "skip-record-metadata": "print only the key and value of each record",
    "verify-index-only": "verify indexes against the log without printing their entries",
    "index-sanity-check": "run the index checks that a broker runs at startup",
    **{f"{name}-decoder": f"decode {topic}" for name, topic in arguments.DECODERS.items()},
}
_STATE_NAMES: Final = {state.value: state.label for state in TransactionState}
SYNTAX: Final = Syntax(
    "Print the contents of log segments, indexes and snapshots.",
    {
        "files A,B": "the files to print, separated by commas",
        **_FLAGS,
        "max-bytes COUNT": "read at most this many bytes of each log",
        "key-decoder-class [CLASS]": "only StringDecoder is supported",
        "value-decoder-class [CLASS]": "only StringDecoder is supported",
        "max-message-size BYTES": "has no effect, because batches of any size are read",
    },
)


def run(words: Sequence[str]) -> int:
    options = SYNTAX.parse(words)
    options.warn_ignored("max-message-size")
    line = [f"--files={options.require('files')}", *(f"--{f}" for f in _FLAGS if f in options)]
    for name in ("key-decoder-class", "value-decoder-class"):
        if (java_class := options.get(name)) and not java_class.endswith(".StringDecoder"):
            raise UsageError(f"--{name} {java_class} is not supported, because it needs Java")
        if name in options:
            line.append("--print-data-log")
    if "max-bytes" in options:
        line.append(f"--max-bytes={options.integer('max-bytes')}")
    parser = arguments.parser()
    parser.prog = "kafka-dump-log"
    decoder = _transaction if "transaction-log-decoder" in options else None
    status = command.run(parser.parse_args(line), decoder)
    # Kafka's tool reports other damage only in its output.
    return status if "index-sanity-check" in options else OK


def _transaction(record: Record) -> tuple[Shown, Shown]:
    """Decode a record of the transaction log, with the name of its state instead of the number."""
    key, payload = decoder_named("transaction-log")(record)
    if isinstance(payload, dict):
        number = payload["data"]["transactionStatus"]
        payload["data"]["transactionStatus"] = _STATE_NAMES.get(number, number)
    return key, payload
