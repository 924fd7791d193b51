"""Implements `minikafka dump-log`, which prints the contents of each file on the command line."""

import json
import sys
from argparse import Namespace
from collections.abc import Callable, Iterator
from functools import partial

from minikafka.cli.commands.dump_log import indexes
from minikafka.cli.commands.dump_log.damage import Findings
from minikafka.cli.commands.dump_log.decoders import Decoder, decoder_named
from minikafka.cli.commands.dump_log.entries import Entry
from minikafka.cli.commands.dump_log.files import LogFile
from minikafka.cli.commands.dump_log.indexes import IndexDump
from minikafka.cli.commands.dump_log.segments import SegmentDump
from minikafka.cli.exits import FAILED, OK, UsageError
from minikafka.server.log.formats.checkpoints import LEADER_EPOCHS
from minikafka.server.log.recovery.cut_files import CUT_SUFFIX

_Dump = Callable[[LogFile], Iterator[Entry]]


def run(options: Namespace, decoder: Decoder | None = None) -> int:
    """Print the contents of each log, index or snapshot file that was given to
    `minikafka dump-log`. Return exit status 1 if any file is damaged.

    If `decoder` is given, it replaces the one that the options select.
    """
    paths = [*options.paths, *(options.files or "").split(",")]
    paths = [path.strip() for path in paths if path.strip()]
    if not paths:
        raise UsageError("specify at least one FILE; see `minikafka dump-log --help`")
    findings = Findings()
    if decoder is None and options.decoder:
        decoder = decoder_named(options.decoder)
    dumps = _dumps(options, findings, decoder)
    for path in paths:
        file = LogFile(path)
        if not options.json:
            sys.stdout.write(f"Dumping {path}\n")
            if file.name == "bootstrap.checkpoint":
                sys.stdout.write("KRaft bootstrap snapshot\n")
        dump = dumps.get(file.suffix) or dumps.get(file.name)
        if dump is None:
            sys.stderr.write(f"Ignoring unknown file {path}\n")
            continue
        for entry in dump(file):
            if options.json:
                sys.stdout.write(json.dumps({"file": path, **entry.data}) + "\n")
            else:
                sys.stdout.write(entry.text + "\n")
    sys.stdout.flush()
    for line in findings.lines():
        sys.stderr.write(line + "\n")
    return FAILED if findings.damaged else OK


def _dumps(options: Namespace, findings: Findings, decoder: Decoder | None) -> dict[str, _Dump]:
    """Return a mapping from each supported file suffix or file name to the function that yields the
    output lines for such a file.
    """
    segment = SegmentDump(
        findings,
        with_records=options.deep_iteration,
        with_contents=options.print_data_log,
        with_metadata=not options.skip_record_metadata,
        decoder=decoder,
        max_bytes=options.max_bytes,
    )
    index = IndexDump(
        findings, sanity_only=options.index_sanity_check, verify_only=options.verify_index_only
    )
    return {
        ".log": segment.entries,
        CUT_SUFFIX: segment.entries,
        ".checkpoint": segment.entries,
        ".index": index.offset_index,
        ".timeindex": index.time_index,
        ".txnindex": partial(indexes.aborted_transactions, findings=findings),
        ".snapshot": partial(indexes.producers, findings=findings),
        LEADER_EPOCHS: partial(indexes.leader_epochs, findings=findings),
    }
