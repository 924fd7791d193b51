"""Finds the quota that applies to a client, and the group of clients that shares it."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from minikafka.server.metadata.image import QuotaEntity

PRODUCER_BYTE_RATE: Final = "producer_byte_rate"
CONSUMER_BYTE_RATE: Final = "consumer_byte_rate"
REQUEST_PERCENTAGE: Final = "request_percentage"
CONTROLLER_MUTATION_RATE: Final = "controller_mutation_rate"
_CLIENT_ID_MAX: Final = 256
"""The length to which a client id is truncated when its quota usage is tracked, because clients can
send arbitrarily long ids.
"""

Quotas = Mapping[QuotaEntity, Mapping[str, float]]
QuotaGroup = tuple[str | None, str | None]
"""The (user, client id) pair that identifies the clients that share a quota. None in either
position matches any value.
"""


class Quota(NamedTuple):
    """A client quota: its limit per second, and the group of clients that share the limit."""

    limit: float
    group: QuotaGroup


def find_quota(quotas: Quotas, key: str, user: str, client_id: str) -> Quota | None:
    """Return the most specific quota of type `key` that applies to a user and client id, or None if
    there is none.

    The order of precedence is the same as in Kafka. A default quota applies separately to each user
    or client id.
    """
    own, default = ("client-id", client_id), ("client-id", None)
    named, unnamed = ("user", user), ("user", None)
    short_id = client_id[:_CLIENT_ID_MAX]
    both, whole_user, whole_id = (user, short_id), (user, None), (None, short_id)
    candidates: tuple[tuple[QuotaEntity, QuotaGroup], ...] = (
        ((own, named), both),
        ((default, named), both),
        ((named,), whole_user),
        ((own, unnamed), both),
        ((default, unnamed), both),
        ((unnamed,), whole_user),
        ((own,), whole_id),
        ((default,), whole_id),
    )
    for entity, group in candidates:
        if entity in quotas and key in (values := quotas[entity]):
            return Quota(values[key], group)
    return None
