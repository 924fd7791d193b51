"""The errors that the registry reports to its clients, with the codes of Confluent's REST API."""

from enum import IntEnum


class Code(IntEnum):
    """The `error_code` of a response. Its first three digits are the HTTP status."""

    BAD_REQUEST = 400
    UNAUTHORIZED = 401
    FORBIDDEN = 403
    NO_SUCH_ROUTE = 404
    METHOD_NOT_ALLOWED = 405
    INCOMPATIBLE_SCHEMA = 409
    UNSUPPORTED_MEDIA_TYPE = 415
    INTERNAL_ERROR = 500
    SUBJECT_NOT_FOUND = 40401
    VERSION_NOT_FOUND = 40402
    SCHEMA_NOT_FOUND = 40403
    SUBJECT_SOFT_DELETED = 40404
    SUBJECT_NOT_SOFT_DELETED = 40405
    VERSION_SOFT_DELETED = 40406
    VERSION_NOT_SOFT_DELETED = 40407
    LEVEL_NOT_CONFIGURED = 40408
    MODE_NOT_CONFIGURED = 40409
    INVALID_SCHEMA = 42201
    INVALID_VERSION = 42202
    INVALID_LEVEL = 42203
    INVALID_MODE = 42204
    NOT_PERMITTED = 42205
    REFERENCE_EXISTS = 42206
    ID_DOES_NOT_MATCH = 42207
    INVALID_SUBJECT = 42208
    SCHEMA_TOO_LARGE = 42209
    INVALID_RULE_SET = 42210
    CONTEXT_NOT_EMPTY = 42211
    STORE_ERROR = 50001
    STORE_TIMEOUT = 50002

    @property
    def status(self) -> int:
        return int(str(self.value)[:3])


class RegistryError(Exception):
    """An error that the registry returns to the client, with an error code and a message.

    Clients search the messages for certain phrases, so those phrases are the same as in Confluent's
    registry.
    """

    def __init__(self, code: Code, message: str) -> None:
        super().__init__(message)
        self.code = code
