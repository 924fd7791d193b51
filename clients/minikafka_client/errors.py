"""What the client raises. `retriable` tells whether the same call may succeed later.

    Exception
    └── ClientError
        ├── ConfigError            an argument that cannot be; also a ValueError
        │   └── UnknownOption      a keyword that the client does not have; also a TypeError
        ├── AuthenticationError    the connection could not be secured
        │   ├── TlsError           a certificate was not accepted, by either side
        │   └── SaslError          the broker rejected the credentials or the mechanism
        ├── SerializationError     a key or value could not be converted
        │   └── DeserializationError   of a consumed record (`.record`)
        ├── SchemaRegistryError    the registry refused a request, or could not be reached
        ├── BrokerError            the broker answered with an error code (`.code`)
        │   ├── AuthorizationError the principal lacks an ACL
        │   └── OffsetOutOfRange   no such offset, and the reset policy is "error"
        ├── NotConnected           no broker, or not the one that is needed, could be reached
        ├── Timeout                no answer within the call's timeout; also a TimeoutError
        │   └── DeliveryTimeout    a record not acknowledged within delivery_timeout_ms
        ├── TransactionError
        │   ├── TransactionAborted         not committed; begin another transaction
        │   ├── TransactionOutcomeUnknown  the commit is not confirmed; also a Timeout
        │   ├── ProducerFenced             a newer producer has the transactional id
        │   └── TransactionStateError      a call that does not fit the transaction's state
        ├── HandlerError           a service's handler has failed for a record (`.record`)
        ├── BufferFull             more unsent bytes than buffer_bytes: await `ready()` first
        ├── CorruptData            a batch whose CRC or contents are wrong
        │   └── CorruptMessage     the broker has found that; also a BrokerError
        └── Closed                 the client is closed, or was while the call waited

A record whose delivery timed out, or whose producer was closed, may still have been written.
"""

from __future__ import annotations

from typing import Self, cast

from minikafka.protocol.errors import ErrorCode, error_code
from minikafka_client.serialization.interfaces import RawRecord


class ClientError(Exception):
    """Everything below comes from the client."""

    retriable = False

    def __reduce__(self) -> tuple[object, ...]:
        # For process pools: by default `args` would be passed to constructors that take others.
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[ClientError], args: tuple[object, ...]) -> ClientError:
    error = kind.__new__(kind)
    error.args = args
    return error


class ConfigError(ClientError, ValueError):
    """An argument that cannot be."""


class UnknownOption(ConfigError, TypeError):
    """A keyword that the client does not have; the message says what to use instead."""


class AuthenticationError(ClientError):
    """A connection could not be secured, and trying again with the same settings will not help."""


class TlsError(AuthenticationError):
    """The TLS handshake failed: the broker's certificate or the client's was not accepted."""


class SaslError(AuthenticationError):
    """The broker rejected the password, the token or the SASL mechanism."""


class SerializationError(ClientError):
    """A key or value could not be converted; `__cause__` is what the serializer raised."""


class DeserializationError(SerializationError):
    """The `field` ("key" or "value") of a record could not be read; `record` has its bytes."""

    def __init__(self, record: RawRecord, field: str, reason: str) -> None:
        self.record = record
        self.field = field
        self.topic, self.partition, self.offset = record.topic, record.partition, record.offset
        super().__init__(
            f"{self.topic}-{self.partition} at offset {self.offset}: "
            f"cannot deserialize the {field}: {reason}"
        )


class SchemaRegistryError(ClientError):
    """`status` is the HTTP status, None without a response; `error_code` is the registry's."""

    def __init__(
        self,
        message: str,
        status: int | None = None,
        error_code: int | None = None,
        *,
        retriable: bool = False,
    ) -> None:
        super().__init__(message)
        self.status = status
        self.error_code = error_code
        self.retriable = retriable


class BrokerError(ClientError):
    """An error code of the broker's, with Kafka's text for it or the broker's own."""

    def __new__(cls, code: object = 0, *_: object, **__: object) -> Self:
        """Choose the subclass by the code, as OSError does by errno."""
        name = error_code(code).name if isinstance(code, int) and cls is BrokerError else ""
        chosen: type[BrokerError] = cls
        if name.endswith("_AUTHORIZATION_FAILED"):
            chosen = AuthorizationError
        elif name == "CORRUPT_MESSAGE":
            chosen = CorruptMessage
        return cast("Self", ClientError.__new__(chosen))

    def __init__(self, code: int, where: str = "", message: str | None = None) -> None:
        self.code: ErrorCode = error_code(code)
        self.message = message or self.code.message
        self.where = where
        super().__init__(f"{where}: {self.code.name}: {self.message}".removeprefix(": "))

    @property
    def retriable(self) -> bool:  # type: ignore[override]  # depends on the code here
        """Whether Kafka's clients would try again."""
        return self.code.retriable


class AuthorizationError(BrokerError):
    """The client is authenticated, but no ACL allows what it asked for."""

    def __str__(self) -> str:
        return f"{super().__str__()} (the client's principal needs an ACL for this)"


class OffsetOutOfRange(BrokerError):
    """The position is outside of the partition's log."""


class NotConnected(ClientError):
    """A broker that is needed could not be reached."""

    retriable = True


class Timeout(ClientError, TimeoutError):
    """The call's timeout is over."""

    retriable = True


class DeliveryTimeout(Timeout):
    """A record has not been acknowledged in time; whether it was written is unknown."""


class TransactionError(ClientError):
    """The base of the errors that concern a transaction as a whole."""


class TransactionAborted(TransactionError):
    """The transaction is not committed and never will be; `__cause__` says why."""

    @property
    def retriable(self) -> bool:  # type: ignore[override]  # depends on the cause here
        """Whether the same work may succeed in a new transaction."""
        cause = self.__cause__
        if isinstance(cause, BrokerError) and cause.code in _ENDS_ONE_TRANSACTION:
            return True
        return isinstance(cause, ClientError) and cause.retriable


_ENDS_ONE_TRANSACTION = frozenset(
    {
        ErrorCode.ILLEGAL_GENERATION,
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.REBALANCE_IN_PROGRESS,
        ErrorCode.STALE_MEMBER_EPOCH,
        ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.PRODUCER_FENCED,
        ErrorCode.INVALID_PRODUCER_ID_MAPPING,
        ErrorCode.INVALID_TXN_STATE,
        ErrorCode.TRANSACTION_ABORTABLE,
    }
)


class TransactionOutcomeUnknown(TransactionError, Timeout):
    """The commit may have taken effect, so repeating the transaction could duplicate it."""

    retriable = False


class ProducerFenced(TransactionError):
    """A newer producer has the transactional id. This one can only be closed."""


class TransactionStateError(TransactionError):
    """A call that does not fit the state of the transaction, such as `send` outside of one."""


class HandlerError(ClientError):
    """A service's handler has raised `__cause__`; `record` has the original bytes."""

    def __init__(self, record: RawRecord, attempts: int, cause: BaseException) -> None:
        self.record = record
        self.attempts = attempts
        super().__init__(
            f"{record.topic}-{record.partition} at offset {record.offset}: "
            f"attempt {attempts} of the handler failed: {cause!r}"
        )


class BufferFull(ClientError):
    """The producer holds as many bytes as it may."""

    retriable = True


class CorruptData(ClientError):
    """A broker has sent a batch that is damaged."""


class CorruptMessage(BrokerError, CorruptData):
    """The broker itself has found the damage: it is caught as either of the two."""


class Closed(ClientError):
    """The client is closed."""
