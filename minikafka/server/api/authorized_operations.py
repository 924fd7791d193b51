"""What a client may do, as the bit sets that Metadata, DescribeCluster and others carry (KIP-430).

Without an authorizer everybody may do everything that makes sense for the resource.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.acls import ResourceType
from minikafka.server.security.authorizer.rights import Right

if TYPE_CHECKING:
    from minikafka.server.security.authorizer.caller import Caller

NOT_ASKED: Final = -(2**31)
"""The value of the field when the request did not ask for it."""


def cluster_operations(caller: Caller, *, asked: bool) -> int:
    """The field's value for the cluster: none for who may not describe it."""
    if not asked:
        return NOT_ASKED
    if not caller.may(Right.DESCRIBE_CLUSTER):
        return 0
    return caller.authorized_operations(ResourceType.CLUSTER)
