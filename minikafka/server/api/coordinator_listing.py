"""Builds the responses to ListGroups and ListTransactions, which can have 100,000 entries."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from minikafka.protocol.apis import response_class
from minikafka.protocol.encoding import compile_element_encoder
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.types import EncodedArray, Message, Struct
from minikafka.runtime.slices import Steps
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.coordinator_responses import CombinedResponse
from minikafka.server.dispatch.handlers import refuse_with_error_code

if TYPE_CHECKING:
    from minikafka.server.coordinators.runtime.coordinator_runtime import CoordinatorRuntime
    from minikafka.server.coordinators.runtime.interfaces import CoordinatorShard


def respond_with_listing[ShardT: CoordinatorShard](
    context: RequestContext,
    request: Message,
    runtime: CoordinatorRuntime[ShardT],
    *,
    element_type: type[Struct],
    list_shard: Callable[[ShardT], Iterable[object]],
    make_response: Callable[[EncodedArray], Message],
) -> Steps[None]:
    """Send one response that lists all groups or transactions that this broker coordinates.

    `list_shard` receives the coordinator's state for one partition of its internal topic. It yields
    that partition's entries, and any other value where its search may pause. The response is sent
    once the state that it reports is committed. The whole request fails with
    COORDINATOR_LOAD_IN_PROGRESS or NOT_COORDINATOR if any of the partitions is loading or has moved
    to another broker.
    """
    coordinators, listed = list(runtime.contexts()), EncodedArray()
    encode = compile_element_encoder(response_class(context.api_key), element_type, context.version)
    for coordinator in coordinators:
        coordinator.require_active()
        for element in list_shard(coordinator.shard):
            if isinstance(element, element_type):
                encode(element, listed.append)  # The garbage collector ignores bytes.
            yield
        yield

    def combine(errors: list[KafkaError | None]) -> Message:
        error = next(filter(None, errors), None)
        return refuse_with_error_code(context, request, error) if error else make_response(listed)

    whole = CombinedResponse(context, request, refuse_with_error_code, len(coordinators), combine)
    for index, coordinator in enumerate(coordinators):
        coordinator.read(whole.part(index, lambda error: error), lambda shard: None)
