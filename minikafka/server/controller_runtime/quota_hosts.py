"""Resolves the host names of an AlterClientQuotas request for the controller, which does no I/O."""

import asyncio

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest
from minikafka.protocol.types import Message
from minikafka.runtime.name_lookups import look_up
from minikafka.server.controller_core.access.client_quotas import hosts_to_resolve

_TIMEOUT_S = 15


async def find_unknown_hosts(request: Message) -> frozenset[str]:
    """Return the hosts that cannot be resolved. Raises `REQUEST_TIMED_OUT` if DNS is too slow."""
    assert isinstance(request, AlterClientQuotasRequest)
    unknown = set()
    try:
        async with asyncio.timeout(_TIMEOUT_S):
            for host in hosts_to_resolve(request):
                try:
                    await look_up(host)
                except OSError, UnicodeError:
                    unknown.add(host)
    except TimeoutError:
        text = "The controller could not resolve the host names in time."
        raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, text) from None
    return frozenset(unknown)
