"""Explains calls that were written for kafka-python, confluent-kafka or aiokafka."""

import inspect
import logging
import warnings
from collections.abc import Callable
from functools import wraps
from typing import TYPE_CHECKING, Any, Final, cast

logger = logging.getLogger(__name__)

_LIKELY_SECONDS_BELOW: Final = 100
_METHODS: Final = {
    "Producer": {
        "produce": "use post(), or send() to wait for the result",
        "send_and_wait": "use send()",
        "poll": "remove the call, because delivery and on_failure need none; flush() waits",
        "produce_batch": "use send_many()",
        "send_batch": "use send_many()",
        "create_batch": "use send_many()",
        "partitions_for": "use partitions() or Admin.list_topics()",
        "list_topics": "use partitions() or Admin.list_topics()",
        "init_transactions": "remove the call, because start() initializes transactions",
        "send_offsets_to_transaction": "use send_offsets(consumer) or transaction(consumer)",
        "stop": "use close()",
    },
    "Consumer": {
        "consume": "use poll(max_records=..., timeout_ms=..., fill=True)",
        "getmany": "use poll(max_records=..., timeout_ms=...)",
        "getone": "use poll(max_records=..., timeout_ms=...)",
        "seek_to_beginning": "use seek_to_start()",
        "commit_async": "use commit(), or rely on auto_commit_ms",
        "store_offsets": "use commit(), or rely on auto_commit_ms",
        "get_watermark_offsets": "use beginning_offsets() and end_offsets()",
        "highwater": "use beginning_offsets() and end_offsets()",
        "partitions_for_topic": "use partitions() or Admin.list_topics()",
        "list_topics": "use partitions() or Admin.list_topics()",
        "topics": "use partitions() or Admin.list_topics()",
        "consumer_group_metadata": "use group_metadata()",
        "memberid": "use group_metadata()",
        "unassign": "use assign()",
        "incremental_assign": "use assign()",
        "incremental_unassign": "use assign()",
    },
    "ShareConsumer": {
        "poll": "use next_batch()",
        "acknowledge": "use accept(), release() or reject()",
    },
    "Admin": {
        "create_topics": "use create_topic()",
        "delete_topics": "use delete_topic()",
        "incremental_alter_configs": "use alter_configs()",
        "list_consumer_groups": "use list_groups()",
        "describe_consumer_groups": "use describe_group()",
        "delete_consumer_groups": "use delete_group()",
        "list_consumer_group_offsets": "use list_group_offsets()",
        "alter_consumer_group_offsets": "use alter_group_offsets()",
    },
}
_KEYWORDS: Final = {
    "timeout": "pass timeout_ms, in milliseconds",
    "num_messages": "pass max_records",
    "message": "call commit() or commit(offsets), which wait for the broker",
    "asynchronous": "call commit() or commit(offsets), which wait for the broker",
    "listener": "pass on_assigned, on_revoked and on_lost to the constructor",
    "on_assign": "pass on_assigned, on_revoked and on_lost to the constructor",
    "on_revoke": "pass on_assigned, on_revoked and on_lost to the constructor",
    "on_lost": "pass on_assigned, on_revoked and on_lost to the constructor",
    "topics": "pass the topics as positional arguments",
    "autocommit": "pass auto_commit_ms to the constructor",
}


class ExplainsMethods:
    """Adds the SDK's equivalent to the AttributeError for another library's method."""

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            for client in type(self).__mro__:
                if advice := _METHODS.get(client.__name__, {}).get(name):
                    raise AttributeError(f"{client.__name__} has no method {name}(): {advice}")
            return object.__getattribute__(self, name)


def explains_arguments[F: Callable[..., Any]](method: F) -> F:
    """Add advice to the TypeError for arguments that a blocking method does not take."""

    @wraps(method)
    def call(*arguments: Any, **keywords: Any) -> Any:
        try:
            return method(*arguments, **keywords)
        except TypeError:
            _check_arguments(method, arguments, keywords)
            raise

    return cast("F", call)


def _check_arguments(
    method: Callable[..., Any], arguments: tuple[Any, ...], keywords: dict[str, Any]
) -> None:
    signature = inspect.signature(method)
    try:
        signature.bind(*arguments, **keywords)
    except TypeError as error:
        _, *parameters = signature.parameters.values()
        usage = ", ".join(
            f"{p.name}=..." if p.kind is p.KEYWORD_ONLY else p.name for p in parameters
        )
        known = [each for each in keywords if each in _KEYWORDS and repr(each) in str(error)]
        advice = _KEYWORDS[known[0]] if known else f"call {method.__name__}({usage})"
        raise TypeError(f"{method.__qualname__}(): {error}: {advice}") from None


def warns_of_seconds[F: Callable[..., Any]](method: F) -> F:
    """Warn if a blocking method's only argument is a timeout that was probably meant as seconds."""
    explained, name = explains_arguments(method), method.__name__

    @wraps(method)
    def call(self: object, /, *arguments: Any, **keywords: Any) -> Any:
        match arguments:
            case (int() | float() as given,) if 0 < given < _LIKELY_SECONDS_BELOW:
                try:
                    warnings.warn(
                        f"{name}({given}) waits for {given} milliseconds, not seconds: write "
                        f"{name}(timeout_ms={1000 * given:g}), or timeout_ms={given} if intended",
                        stacklevel=2,
                    )
                except UserWarning as warning:  # The call is valid even if warnings are errors.
                    logger.warning("%s", warning)
        return explained(self, *arguments, **keywords)

    return cast("F", call)
