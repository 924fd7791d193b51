"""`kafka-console-producer`, which sends each line of stdin as a record."""

import asyncio
import sys
from collections.abc import AsyncIterator, Sequence
from typing import Final

from minikafka.cli.connecting.client_configs import Arguments
from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.cli.terminal.standard_input import split_input
from minikafka.scripts.connecting import (
    file_properties,
    start_within,
    with_time_limit,
)
from minikafka.scripts.java import exception_text
from minikafka.scripts.line_reader import Line, LineReader
from minikafka.scripts.options import CONNECTION, Options, Syntax
from minikafka.scripts.producer_properties import (
    MAX_BLOCK_MS,
    PROPERTIES,
    log_failure,
    producer_arguments,
)
from minikafka_client import ClientError, Producer

_PROPERTY_OF_OPTION: Final = {
    "request-required-acks": "acks",
    "timeout": "linger.ms",
    "batch-size": "batch.size",
    "request-timeout-ms": "request.timeout.ms",
    "retry-backoff-ms": "retry.backoff.ms",
    "metadata-expiry-ms": "metadata.max.age.ms",
    "max-block-ms": "max.block.ms",
    "max-memory-bytes": "buffer.memory",
    "message-send-max-retries": "retries",
    "socket-buffer-size": "send.buffer.bytes",
}
SYNTAX: Final = Syntax(
    "Read lines from standard input and publish them to Kafka.",
    {
        **CONNECTION,
        "topic NAME": "the topic to write to",
        "command-property KEY=VALUE": "a property of the producer; may be repeated",
        "reader-property KEY=VALUE": "parse.key, key.separator, parse.headers, null.marker, ...",
        "reader-config FILE": "a file with properties for the line reader",
        "sync": "send each record synchronously, and exit with status 1 if one fails",
        "compression-codec [CODEC]": "none, gzip, snappy, lz4 or zstd; gzip if CODEC is omitted",
        "line-reader CLASS": "only LineMessageReader is supported",
        **{
            f"{name} VALUE": f"set the producer property {key}"
            for name, key in _PROPERTY_OF_OPTION.items()
        },
    },
    {
        "broker-list": "bootstrap-server",
        "producer.config": "command-config",
        "producer-property": "command-property",
        "property": "reader-property",
        "max-partition-memory-bytes": "batch-size",
    },
)
_FLUSH_AFTER_SIGNAL_MS: Final = 5_000


def run(words: Sequence[str]) -> int:
    options = SYNTAX.parse(words)
    reader_class = options.get("line-reader")
    if reader_class is not None and not reader_class.endswith("LineMessageReader"):
        raise UsageError(f"--line-reader {reader_class} is not supported, because it needs Java")
    for key in sorted(options.properties("reader-property").keys() & PROPERTIES.keys()):
        # Kafka's tool ignores these too, but silently.
        print(f"minikafka: {key} is ignored; set it with --command-property", file=sys.stderr)
    return run_async(_run(options))


async def _run(options: Options) -> int:
    """Create the producer and run it. Creating it in this coroutine lets the caller, `run_async`,
    report an invalid client setting as a usage error.
    """
    return await _Production(options).run()


class _Production:
    """The state of one run of `kafka-console-producer`. The producer connects when the first input
    line arrives.

    As in Kafka's tool, a failure to deliver a record is logged but does not stop the script, unless
    `--sync` is given.
    """

    def __init__(self, options: Options) -> None:
        self._topic = options.require("topic")
        self._is_sync = "sync" in options
        self._reader = LineReader(
            file_properties(options.get("reader-config")) | options.properties("reader-property")
        )
        arguments = _arguments(options)
        self._max_block_ms = arguments.pop("max_block_ms", MAX_BLOCK_MS)
        self._producer: Producer[bytes, bytes] = Producer(
            options.require("bootstrap-server"),
            on_failure=None if self._is_sync else log_failure,
            **with_time_limit(arguments, self._max_block_ms),
        )
        self._is_ready = False

    async def run(self) -> int:
        flush_ms = None
        try:
            async for text in _input_lines():
                await self._send(self._reader.parse(text))
        except asyncio.CancelledError:
            flush_ms = _FLUSH_AFTER_SIGNAL_MS
            raise
        finally:
            # The lines before a malformed line or Ctrl-C are still sent.
            try:
                if self._is_ready:
                    await self._producer.flush(flush_ms)
            finally:
                await self._producer.close()
        return OK

    async def _send(self, line: Line) -> None:
        producer = self._producer
        try:
            if not self._is_ready:
                await start_within(producer, self._max_block_ms)
                await producer.partitions(self._topic, self._max_block_ms)
                self._is_ready = True
            if self._is_sync:
                await producer.send(self._topic, line.value, key=line.key, headers=line.headers)
                return
            await producer.ready()
            producer.post(self._topic, line.value, key=line.key, headers=line.headers)
        except ClientError as error:
            if self._is_sync:
                raise ToolError(exception_text(error)) from error
            log_failure(self._topic, -1, 1, error)


def _arguments(options: Options) -> Arguments:
    properties = options.properties("command-property")
    properties |= {
        key: options.require(name) for name, key in _PROPERTY_OF_OPTION.items() if name in options
    }
    if "compression-codec" in options:
        properties["compression.type"] = options.get("compression-codec") or "gzip"
    found = producer_arguments(options.get("command-config"), properties)
    return {"client_id": "console-producer"} | found


async def _input_lines() -> AsyncIterator[str]:
    """Yield the lines of stdin, which end with LF, CRLF or CR. On a terminal, print a prompt."""
    prompt = ">" if sys.stdin.isatty() and sys.stdout.isatty() else ""
    print(prompt, end="", flush=True)
    async for parts in split_input(sys.stdin.fileno(), b"\n"):
        for part in parts:
            for line in part.decode(errors="replace").removesuffix("\r").split("\r"):
                yield line
        print(prompt, end="", flush=True)
