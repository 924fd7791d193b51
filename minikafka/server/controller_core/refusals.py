"""Builds error responses for APIs that have an error code for each element of the request.

The elements, fields and messages match `getErrorResponse` in Kafka's request classes.
"""

from collections.abc import Callable
from typing import Any, Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.schema import fields_of
from minikafka.protocol.types import ZERO_UUID

Refusal = Callable[[Any, Any, KafkaError], None]
"""A function `refuse(request, response, error)` that fills in a response so that it reports `error`
for each item of the request, such as each topic.
"""


def error_text(error: KafkaError) -> str | None:
    """Return the error message to put into a response for `error`.

    Return None for `UNKNOWN_SERVER_ERROR`, and also if the message is just the default text of the
    error code.
    """
    adds_detail = error.message != error.code.message
    return (
        error.message if adds_detail and error.code is not ErrorCode.UNKNOWN_SERVER_ERROR else None
    )


def refuse_each(
    requested: str,
    answered: str,
    *names: str,
    within: Refusal | None = None,
    text: Callable[[KafkaError], str | None] = error_text,
) -> Refusal:
    """Return a function that fills in a response with one error result for each item of a request,
    such as each topic.

    `requested` and `answered` are the names of the list fields in the request and in the response.
    `names` are the identifying fields to copy from each item to its result. If the function
    `within` is given, it is called to set the error on the entries nested in each result, such as
    partitions.
    """

    def refuse(request: Any, response: Any, error: KafkaError) -> None:
        new_element = _element_class(response, answered)
        for asked in getattr(request, requested) or ():
            element = new_element(**{name: getattr(asked, name) for name in names})
            if within is None:
                element.error_code, element.error_message = error.code, text(error)
            else:
                within(asked, element, error)
            getattr(response, answered).append(element)

    return refuse


def _refuse_elections(request: Any, response: Any, error: KafkaError) -> None:
    result = _element_class(response, "partition_result")
    response.partition_result = [
        result(partition_id=index, error_code=error.code, error_message=error_text(error))
        for index in request.partitions
    ]


def refuse_deletions(request: Any, response: Any, error: KafkaError) -> None:
    """Fill in a DeleteTopics response with `error` for each requested topic. As in Kafka, no error
    message is included.
    """
    result = _element_class(response, "responses")
    asked = [(name, ZERO_UUID) for name in request.topic_names]
    asked += [(topic.name, topic.topic_id) for topic in request.topics]
    response.responses = [
        result(name=name, topic_id=topic_id, error_code=error.code) for name, topic_id in asked
    ]


def refuse_credentials(request: Any, response: Any, error: KafkaError) -> None:
    """Add one result with `error` for each user in an AlterUserScramCredentials request.

    A user gets a single result even if the request changes several of that user's credentials.
    """
    result = _element_class(response, "results")
    users = dict.fromkeys(change.name for change in [*request.deletions, *request.upsertions])
    response.results = [
        result(user=user, error_code=error.code, error_message=error_text(error)) for user in users
    ]


refuse_elections: Final = refuse_each(
    "topic_partitions", "replica_election_results", "topic", within=_refuse_elections
)
refuse_reassignments: Final = refuse_each(
    "topics", "responses", "name", within=refuse_each("partitions", "partitions", "partition_index")
)
refuse_configs: Final = refuse_each("resources", "responses", "resource_type", "resource_name")
refuse_quotas: Final = refuse_each(
    "entries", "entries", "entity", text=lambda error: error.code.message
)


def _element_class(response: Any, name: str) -> Any:
    return next(field.struct for field in fields_of(type(response)) if field.name == name)
