"""The authorized operations bit field of Metadata, DescribeCluster and other APIs (KIP-430).

Without an authorizer, every client may perform all operations that apply to the resource.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.acls import ResourceType
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.server.security.authorizer.caller import Caller

NOT_REQUESTED: Final = -(2**31)
"""The value of the authorized operations field when the client did not request the field."""


def cluster_operations(caller: Caller, *, asked: bool) -> int:
    """Return the bit field of the operations that the client may perform on the cluster.

    The result is `NOT_REQUESTED` if `asked` is false, and 0 if the client may not describe the
    cluster.
    """
    if not asked:
        return NOT_REQUESTED
    if not caller.may(Permission.DESCRIBE_CLUSTER):
        return 0
    return caller.authorized_operations(ResourceType.CLUSTER)
