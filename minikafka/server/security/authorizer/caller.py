"""Who has sent a request, and the questions that its handler may ask about their rights."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.acls import CLUSTER_NAME, ResourceType
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.principal import ANONYMOUS, KafkaPrincipal
from minikafka.server.security.authorizer.rights import REPORTED_OPERATIONS, Right

if TYPE_CHECKING:
    from minikafka.server.security.authorizer.standard_authorizer import StandardAuthorizer


class Caller:
    """A principal at an address; made for one request. Without an authorizer it may do everything.

    `name` is a resource's, and is left out for the cluster. On a controller that has not loaded
    the ACLs yet, every question raises KafkaError 41, unless it is about a super user.
    """

    __slots__ = ("_authorizer", "acl_generation", "host", "principal")

    def __init__(
        self, principal: KafkaPrincipal, host: str, authorizer: StandardAuthorizer | None
    ) -> None:
        self.principal = principal
        self.host = host
        self._authorizer = authorizer
        self.acl_generation = None if authorizer is None else authorizer.image.acls.generation
        """Differs from that of an earlier request if an ACL has changed between the two."""

    def may(self, right: Right, name: str = CLUSTER_NAME) -> bool:
        """Asks without a line in the log: for lists, and where another right would do as well."""
        authorizer = self._authorizer
        if authorizer is None:
            return True
        allowed = authorizer.operations(self.principal, self.host, right.resource_type, name)
        return allowed & right.bit != 0

    def may_on_any(self, right: Right) -> bool:
        """Whether there is a name, of a resource that need not exist, on which it has `right`."""
        authorizer = self._authorizer
        return authorizer is None or authorizer.allows_any(self.principal, self.host, right)

    def denial(self, right: Right, name: str = CLUSTER_NAME) -> KafkaError | None:
        """None if it has the right; else the error to answer with, and the refusal is logged."""
        authorizer = self._authorizer
        if authorizer is None or right.bit & authorizer.operations(
            self.principal, self.host, right.resource_type, name
        ):
            return None
        authorizer.audit.denied(str(self.principal), self.host, right, name)
        return KafkaError(right.denial)

    def require(self, right: Right, name: str = CLUSTER_NAME) -> None:
        """Raises the `denial`: KafkaError 29, 30, 31, 53 or 65."""
        error = self.denial(right, name)
        if error is not None:
            raise error

    def authorized_operations(self, resource_type: ResourceType, name: str = CLUSTER_NAME) -> int:
        """What responses tell of a resource (KIP-430): bit n stands for the operation of code n."""
        reported, authorizer = REPORTED_OPERATIONS[resource_type], self._authorizer
        if authorizer is None:
            return reported
        return reported & authorizer.operations(self.principal, self.host, resource_type, name)


THIS_NODE: Final = Caller(ANONYMOUS, "127.0.0.1", None)
"""What a node asks of itself passes no listener, and needs no right."""
