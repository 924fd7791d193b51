"""Writes records that cannot be handled to a dead-letter topic, with their origin and error.

A topic's `max.message.bytes` applies to the compressed size, and a record may have barely fitted
into its own topic. Dead letters are therefore compressed, and the added headers are dropped from a
dead letter that is still too large. The key, the value and the original headers are never
truncated.
"""

import asyncio
import logging
from collections.abc import Iterator, Mapping
from contextvars import Context
from math import inf
from traceback import TracebackException
from typing import Any, Final

from minikafka.protocol.errors import ErrorCode
from minikafka.records.compression import best_codec
from minikafka.records.limits import CONSUMER_LIMITS
from minikafka_client.admin import Admin, NewTopic
from minikafka_client.config import ConnectionOptions
from minikafka_client.errors import BrokerError, ClientError
from minikafka_client.fetched import ConsumerRecord
from minikafka_client.producer import Producer

logger = logging.getLogger(__name__)

_HEADER_PREFIX: Final = "dead-letter."
_MESSAGE_MAX_CHARACTERS: Final = 1000
_ORIGIN: Final = ("topic", "partition", "offset")
_LOOKUP_TIMEOUT_MS: Final = 2000
_RECHECK_INTERVAL_S: Final = 2.0
_REASON_VALID_S: Final = 30.0
"""How long the reason for a missing topic is reused. Asking for it involves the controller."""


class DeadLetters:
    """Writes records that a service could not handle to a dead-letter topic.

    It uses a separate producer, which is created with `options`.
    """

    def __init__(
        self, bootstrap: str | list[str], topic: str, group: str, options: Mapping[str, Any]
    ) -> None:
        self.topic = topic
        self.problem: str | None = None
        """Why the topic cannot be used, as found by `watch`. Any thread may read this."""
        self._bootstrap = bootstrap
        self._group = group
        self._reason, self._reason_expires = "", -inf
        # The service already limits the records in progress, so the buffer needs no tighter limit.
        self._options = {**options, "buffer_bytes": CONSUMER_LIMITS.bytes}
        self.producer = self._new_producer(compression="gzip")

    @classmethod
    def of(
        cls,
        bootstrap: str | list[str],
        topic: str | None,
        group: str,
        consumer_options: Mapping[str, Any],
        max_request_bytes: int | None,
    ) -> DeadLetters | None:
        """Create a writer for a dead-letter topic, using the same connection options as the
        consumer.

        Return None if `topic` is None.
        """
        if topic is None:
            return None
        shared = _connection_options(consumer_options)
        return cls(bootstrap, topic, group, shared | {"max_request_bytes": max_request_bytes})

    async def watch(self) -> None:
        """Check periodically that the dead-letter topic exists, so that a wrong name is reported
        before any record needs the topic.

        If the broker creates topics automatically, the first check creates the topic.
        """
        while True:
            problem = await self._look_up()
            if problem is not None and problem != self.problem:
                logger.warning("%s", problem)
            self.problem = problem
            await asyncio.sleep(_RECHECK_INTERVAL_S)

    async def _look_up(self) -> str | None:
        try:
            await self.producer.partitions(self.topic, _LOOKUP_TIMEOUT_MS)
        except ClientError as error:
            cause = error.__cause__ or error
            if not isinstance(cause, BrokerError):
                return self.problem  # The consumer reports brokers that cannot be reached.
            if cause.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                return (
                    f"the dead-letter topic {self.topic} does not exist, so records that fail "
                    f"cannot be finished: check its name, or create it{await self._why_missing()}"
                )
            return f"the dead-letter topic {self.topic} cannot be used: {cause}"
        return None

    async def _why_missing(self) -> str:
        """Return a remark on why the topic was not created automatically, or an empty string.

        A Metadata response omits the reason, so a CreateTopics request is validated to obtain it.
        """
        if not self._options.get("allow_auto_create_topics", True):
            return " (allow_auto_create_topics is off)"
        now = asyncio.get_running_loop().time()
        if now < self._reason_expires:
            return self._reason
        options = _connection_options(self._options)
        try:
            async with Admin(self._bootstrap, **options) as admin:
                topic = NewTopic(self.topic)
                await admin.create_topic(topic, validate_only=True, timeout_ms=_LOOKUP_TIMEOUT_MS)
        except BrokerError as refusal:
            self._reason = (
                f" (the cluster cannot create it: {refusal.code.name}: {refusal.message})"
            )
        except ClientError as error:
            logger.debug("could not find out why %s is missing: %s", self.topic, error)
        else:
            self._reason = " (check auto.create.topics.enable and the broker's log)"
        self._reason_expires = now + _REASON_VALID_S
        return self._reason

    async def send(
        self, record: ConsumerRecord, attempts: int, error: BaseException, trace: Context
    ) -> None:
        """Write a failed record to the dead-letter topic, with added headers that describe the
        failure.

        The record is sent with the context variables in `trace`, so that it continues the trace of
        the failed attempt. Raise ClientError if the record cannot be written.
        """
        facts = {
            "topic": record.topic,
            "partition": record.partition,
            "offset": record.offset,
            "timestamp": record.timestamp_ms,
            "group": self._group,
            "attempts": attempts,
            "error.class": type(error).__name__,
            "error.message": _message(error)[:_MESSAGE_MAX_CHARACTERS],
        }
        try:
            await self._write(self.producer, record, facts, trace)
        except BrokerError as refusal:
            if not refusal.code.is_too_large:
                raise
            await self._write_smaller(record, facts, trace)

    async def _write_smaller(
        self, record: ConsumerRecord, facts: Mapping[str, object], trace: Context
    ) -> None:
        """Retry writing a record that the dead-letter topic has rejected as too large.

        First use the codec that compresses the record best, and then drop the headers that describe
        the failure. This is rare, so each attempt uses a new producer.
        """
        compression = best_codec(record.key, record.value, record.headers)
        for names in (tuple(facts), _ORIGIN, ()):
            tracer = self._options.get("tracer") if names else None
            producer = self._new_producer(compression=compression, tracer=tracer)
            try:
                await producer.start()
                await self._write(producer, record, {name: facts[name] for name in names}, trace)
            except BrokerError as refusal:
                if not refusal.code.is_too_large:
                    raise
                code = refusal.code
            else:
                if len(names) < len(facts):
                    text = (
                        "%s: dropped dead-letter headers of %s-%d at offset %d to fit the size "
                        "limit"
                    )
                    logger.warning(text, self.topic, *record[:3])
                return
            finally:
                await producer.close(0)
        raise BrokerError(
            code,
            self.topic,
            f"the dead letter of {_origin(record)} is too large even when compressed: "
            f"give the dead-letter topic the max.message.bytes of {record.topic} or more, "
            "and check max_request_bytes",
        )

    async def _write(
        self,
        producer: Producer,
        record: ConsumerRecord,
        facts: Mapping[str, object],
        trace: Context,
    ) -> None:
        headers = [each for each in record.headers if not each[0].startswith(_HEADER_PREFIX)]
        for name, fact in facts.items():
            headers.append((_HEADER_PREFIX + name, str(fact).encode(errors="backslashreplace")))
        send = producer.send
        try:
            await trace.run(send, self.topic, record.value, key=record.key, headers=headers)
        except BrokerError as refusal:
            if refusal.code is not ErrorCode.INVALID_RECORD or record.key is not None:
                raise
            key = _origin(record).encode()  # A compacted topic rejects records without a key.
            await trace.run(send, self.topic, record.value, key=key, headers=headers)

    def _new_producer(self, **options: Any) -> Producer:
        # `send` raises failures, so the empty hook stops the producer from logging them as well.
        return Producer(self._bootstrap, on_failure=lambda *_: None, **self._options | options)


def leaves(error: BaseException) -> Iterator[BaseException]:
    """Yield the error itself, or all errors nested in an exception group."""
    if isinstance(error, BaseExceptionGroup):
        for each in error.exceptions:
            yield from leaves(each)
    else:
        yield error


def _connection_options(options: Mapping[str, Any]) -> dict[str, Any]:
    return {k: v for k, v in options.items() if k in ConnectionOptions.__annotations__}


def _message(error: BaseException) -> str:
    if isinstance(error, BaseExceptionGroup):  # A group's own message only counts its errors.
        return "; ".join(f"{type(each).__name__}: {_message(each)}" for each in leaves(error))
    # This works even if the exception's `__str__` raises.
    return str(TracebackException.from_exception(error, limit=0))


def _origin(record: ConsumerRecord) -> str:
    return f"{record.topic}-{record.partition}@{record.offset}"
